package staging

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// View is one state of the store as the files of this host show it.
type View struct {
	snapshot
	changes map[string]pathChange // by path
	taken   []string              // prefixes whose rollout has reached this host
	loaded  map[string]bool       // prefixes whose rollout was looked for; true: there was one within a day

	lastWrites map[string][]record.ID // by prefix, as far as Missed has looked: the writes that have ended its rollouts
}

// pathChange is the change of one path by a rollout.
type pathChange struct {
	at       string         // the path of the new value; empty: the path is removed
	replaces record.Version // zero: nothing
}

func newView(n snapshot) *View {
	return &View{snapshot: n, loaded: map[string]bool{}, changes: map[string]pathChange{}, lastWrites: map[string][]record.ID{}}
}

// load takes in the rollout of a prefix, if there is one that has reached this host.
func (n *View) load(prefix string) error {
	if _, known := n.loaded[prefix]; known {
		return nil
	}
	_, found, err := n.Shown(rollout.DriverPath(prefix))
	n.loaded[prefix] = found
	if err != nil || !found {
		n.absent(prefix, err)
		return err
	}
	reached, err := n.snapshot.Get(rollout.ReachedPath(prefix), true)
	if errors.Is(err, crdtstore.ErrNotFound) || err == nil && !rollout.Has(reached.Value, n.store.self.String()) {
		n.absent(prefix, nil)
		return nil
	}
	if err != nil {
		return err
	}
	item, err := n.snapshot.Get(rollout.PlanPath(prefix), true)
	if errors.Is(err, crdtstore.ErrNotFound) {
		n.absent(prefix, nil)
		return nil
	}
	if err != nil {
		return err
	}
	plan, err := rollout.ParsePlan(item.Value)
	if err != nil {
		return nil //nolint:nilerr // a change that nobody can read is none
	}
	rights, changes := n.store.Policy(), map[string]pathChange{}
	for _, c := range plan.Changes {
		path, s := record.Join(prefix, c.Path), pathChange{}
		s.replaces, _, err = record.ParseVersion(c.Replaces)
		if err != nil && c.Replaces != "" {
			return nil
		}
		author := item.Author
		if !c.Remove {
			s.at = rollout.FilePath(prefix, c.Path)
			value, err := n.snapshot.Get(s.at, false)
			if err != nil || value.Chunks != nil {
				return nil //nolint:nilerr // as a whole or not at all
			}
			author = value.Author
		}
		// The right to write here comes from the rollout's own paths, and must not give more than that to write the path itself.
		if !rights.MayWritePath(author, path) || !rights.MayWritePath(reached.Author, path) || !rights.MayReadPath(n.store.self, path) {
			n.absent(prefix, nil)
			return nil
		}
		changes[path] = s
	}
	if !n.store.taken.take(prefix, item.Version.String(), n.Number()) {
		return nil
	}
	maps.Copy(n.changes, changes)
	n.taken = append(n.taken, prefix)
	return nil
}

// absent notes that this state has no rollout of a prefix for this host, unless its store may lack it yet.
func (n *View) absent(prefix string, err error) {
	if err == nil && n.store.synced() {
		n.store.taken.leave(prefix, n.Number())
	}
}

// loadAbove takes in the rollouts of all prefixes above a path.
func (n *View) loadAbove(path string) error {
	for _, prefix := range prefixesOf(path[:strings.LastIndexByte(path, '/')]) {
		if err := n.load(prefix); err != nil {
			return err
		}
	}
	return nil
}

// ByRollout reports whether the files of this host have a version of a path because of a rollout, or had it before that ended. Somebody
// looks after such a change, so nobody has to wait for other hosts. That is not so on a host that the steps have missed.
func (n *View) ByRollout(path string, v record.Version) (bool, error) {
	if err := n.loadAbove(path); err != nil {
		return false, err
	}
	_, changed, err := n.replaced(path)
	if changed || err != nil {
		return changed, err
	}
	return slices.ContainsFunc(rolloutPaths(path), func(at string) bool { return n.endedWith(at, v) && n.hasTaken(at) }), nil
}

// Missed reports whether the write of a version or delete has ended a rollout. Unless the version is ByRollout, the steps have missed this
// host. It then has to test the write, but not together with a stopped change: other hosts run it without that.
func (n *View) Missed(path string, v record.Version) bool {
	return slices.ContainsFunc(prefixesOf(path[:strings.LastIndexByte(path, '/')]), func(prefix string) bool {
		return slices.Contains(n.lastWritesOf(prefix), v.Write)
	})
}

// lastWritesOf returns the writes that have deleted a plan of a prefix.
func (n *View) lastWritesOf(prefix string) []record.ID {
	writes, known := n.lastWrites[prefix]
	if known {
		return writes
	}
	history, _ := n.History(rollout.PlanPath(prefix), false) // without it the write is an ordinary one
	for _, item := range history {
		if item.Deleted {
			writes = append(writes, item.Version.Write)
		}
	}
	n.lastWrites[prefix] = writes
	return writes
}

// hasTaken reports whether this host has taken the last rollout that had a value at a path. One write has put that value and its plan.
func (n *View) hasTaken(at string) bool {
	history, _ := n.History(at, false) // without it the host waits for its turn
	var last record.Version
	for _, item := range history {
		if !item.Deleted && item.Version.Compare(last) > 0 {
			last = item.Version
		}
	}
	return n.store.taken.has(last.Write)
}

// prefixesOf returns all prefixes that cover a path, the shortest first. The empty path is the root.
func prefixesOf(path string) []string {
	return slices.Collect(record.Prefixes(path))
}

// replaced returns what a rollout puts in place of what the store shows at a path; false if nothing.
func (n *View) replaced(path string) (s pathChange, ok bool, err error) {
	s, ok = n.changes[path]
	if !ok {
		return s, false, nil
	}
	shown, visible, err := n.Snapshot.Shown(path) // a plan names true versions
	if !visible {
		shown = record.Version{}
	}
	return s, shown == s.replaces, err
}

// Get implements kv.Snapshot.
func (n *View) Get(path string, value bool) (crdtstore.Item, error) {
	if err := n.loadAbove(path); err != nil {
		return crdtstore.Item{}, err
	}
	s, ok, err := n.replaced(path)
	switch {
	case err != nil:
		return crdtstore.Item{}, err
	case ok:
		return n.value(path, s, value)
	}
	item, err := n.snapshot.Get(path, value)
	item.Repeats = err == nil && (n.repeats(path, item.Version) || (value && n.replacesOther(&item)))
	return item, err
}

// value returns the new value of a path as if it stood there.
func (n *View) value(path string, s pathChange, value bool) (crdtstore.Item, error) {
	if s.at == "" {
		return crdtstore.Item{}, crdtstore.ErrNotFound
	}
	item, err := n.snapshot.Get(s.at, value)
	item.Path = path
	if err == nil && item.Mode == 0 { // as a put without a mode
		var modes []crdtstore.PathMode
		modes, err = n.store.HeldModes([]string{path})
		if err == nil {
			item.Mode, item.Recognised = modes[0].Mode, modes[0].Recognised
		}
	}
	return item, err
}

// Names implements kv.Snapshot.
func (n *View) Names(prefix string, fn func(crdtstore.Item) error) error {
	return n.List(prefix, false, fn)
}

// List implements kv.Snapshot.
func (n *View) List(prefix string, values bool, fn func(crdtstore.Item) error) error {
	below, err := n.Rollouts(prefix)
	if err != nil {
		return err
	}
	for _, p := range append(prefixesOf(prefix), below...) {
		if err := n.load(p); err != nil {
			return err
		}
	}
	n.store.files.Store(new(n.taken))
	var changed []string
	for path := range n.changes {
		if _, ok, err := n.replaced(path); err != nil {
			return err
		} else if ok && record.Covers(prefix, path) {
			changed = append(changed, path)
		}
	}
	slices.Sort(changed)
	// Paths come in ascending order. So do the changed ones: those that come before a path, and then perhaps the path itself.
	next := func() error {
		path := changed[0]
		changed = changed[1:]
		item, err := n.value(path, n.changes[path], values)
		if errors.Is(err, crdtstore.ErrNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		return fn(item)
	}
	err = n.snapshot.List(prefix, values, func(i crdtstore.Item) error {
		for len(changed) > 0 && changed[0] < i.Path {
			if err := next(); err != nil {
				return err
			}
		}
		if len(changed) > 0 && changed[0] == i.Path {
			return next()
		}
		return fn(i)
	})
	for err == nil && len(changed) > 0 {
		err = next()
	}
	return err
}

// Outcome is that of the store, which knows versions of a rollout by other paths.
func (n *View) Outcome(path string, v record.Version, reads bool) (crdtstore.Outcome, error) {
	outcome, err := n.snapshot.Outcome(path, v, reads)
	switch {
	case err != nil || v.IsZero():
		return outcome, err
	case outcome == crdtstore.OutcomeReplaced && reads:
		return n.outcomeOfOverwritten(path, v)
	case outcome != crdtstore.OutcomePending:
		return outcome, nil
	}
	for _, at := range rolloutPaths(path) {
		inRollout, err := n.snapshot.Outcome(at, v, reads)
		if err != nil {
			return inRollout, err
		}
		if inRollout == crdtstore.OutcomeReplaced {
			return crdtstore.OutcomeTakenBack, nil
		}
	}
	return outcome, nil
}

// outcomeOfOverwritten is Outcome for a version that is older than the one in the store. If a rollout had it, and ended after that
// write, it was taken back: a rollout cannot finish once somebody has written one of its paths.
func (n *View) outcomeOfOverwritten(path string, v record.Version) (crdtstore.Outcome, error) {
	shown, _, err := n.Shown(path)
	if err == nil {
		err = n.loadAbove(path)
	}
	takenBack := err == nil && slices.ContainsFunc(rolloutPaths(path), func(at string) bool {
		end, ended := n.endOfRollout(at)
		if !ended || end.Write == shown.Write || end.Compare(shown) < 0 {
			return false
		}
		had, _ := n.HasSlot(at, v) // not its value, which may have been erased
		return had
	})
	if takenBack {
		return crdtstore.OutcomeTakenBack, nil
	}
	return crdtstore.OutcomeReplaced, err
}

// endOfRollout returns the delete of a value of a rollout that has ended within a day. Its prefix must be loaded.
func (n *View) endOfRollout(at string) (end record.Version, ended bool) {
	if prefix, _, _ := record.CutRollout(at); !n.loaded[prefix] {
		return end, false
	}
	end, visible, err := n.Shown(at)
	return end, err == nil && !visible
}

// repeats reports whether the write that put a version ended a rollout of its value: hosts that took the rollout have it already.
func (n *View) repeats(path string, v record.Version) bool {
	return slices.ContainsFunc(rolloutPaths(path), func(at string) bool { return n.endedWith(at, v) })
}

// endedWith reports whether the write of a version has deleted a value of a rollout.
func (n *View) endedWith(at string, v record.Version) bool {
	end, ended := n.endOfRollout(at)
	return ended && end.Write == v.Write
}

// rolloutPaths returns all paths where a rollout could put a value for a path.
func rolloutPaths(path string) (paths []string) {
	for _, prefix := range prefixesOf(path) {
		if prefix != path {
			paths = append(paths, rollout.FilePath(prefix, record.Relative(prefix, path)))
		}
	}
	return paths
}
