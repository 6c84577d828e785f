package mirrorset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/parallel"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
)

// An erasure has two questions for the mirrors of a host: which versions must the store spare for them, and may the host confirm?
// Both are answered from what each mirror has at that moment, so a restart changes no answer. held.go adds the files of ended services.

const (
	copiesWait  = 2 * time.Second // for all answers; other hosts wait three seconds
	copiesAgain = 20 * time.Millisecond
)

var errEarlierService = errors.New("it is of an earlier release: restart it after the upgrade")

// holder is a mirror that may have copies of values, with its answer.
type holder struct {
	mirror listed
	state  state.Mirror

	mayHave bool // one of the asked paths is among its values, or may be
	copies  *apiv1.MirrorCopies
	uses    []mirror.Planned // of copies
	err     error            // why there is no answer
}

// InUse returns the versions of some paths that the store has to spare for the mirrors of this host. Complete is false if a mirror
// may need others. It may block for two seconds.
func (s *Set) InUse(ctx context.Context, keys []record.Tag) (used []record.Version, complete bool) {
	complete = true
	for _, h := range s.askCopies(ctx, s.asked(keys)) {
		if h.mayHave && (h.err != nil || h.copies.GetUnknown()) {
			complete = false
		}
		for _, use := range h.uses {
			last, _ := s.o.Store.LastVersion(use.Path, use.Version)
			used = append(used, last)
		}
	}
	return used, complete
}

// Erasing returns why the mirrors of this host keep it from confirming some items, whether or not it has accepted them. Call it after
// asking the store: until that has dropped a version, a mirror can still fetch it. It may block for two seconds.
// Dirs are the path keys of all directories above the items, if the asker knows them.
func (s *Set) Erasing(ctx context.Context, items []erasure.Item, dirs []record.Tag) (obstacles []erasure.Obstacle) {
	paths, asked := s.askedBy(items, dirs), erasure.NewSet(items)
	for _, h := range s.askCopies(ctx, paths) {
		ended, err := s.firstEnded(h.uses, asked)
		if err != nil {
			h.mayHave, h.err = true, err
		}
		obstacles = append(obstacles, h.obstacles(ended)...)
	}
	return append(obstacles, s.services.heldObstacles(paths)...) // last: a service that ends meanwhile is in one of the two
}

// obstacles judges the answer of a mirror. Ended is a path of which it has an erased version; empty: none.
func (h *holder) obstacles(ended string) (all []erasure.Obstacle) {
	name, word := h.state.Status.GetName(), h.state.Word()
	title := "mirror " + name
	if h.state.Status.GetMode() == api.ModeTemplate {
		title = "template " + name
	}
	add := func(reason erasure.Reason, format string, args ...any) {
		all = append(all, erasure.Obstacle{Reason: reason, Detail: title + fmt.Sprintf(format, args...), DetailOf: h.state.Scope()})
	}
	switch {
	case ended != "" && word == mirror.StateHeld:
		add(erasure.Mirror, " is held, and still has an old version of %s: repair the change, or run there: syncagent mirror confirm %s",
			ended, shell.Quote(name))
	case ended != "" && h.state.Status.GetLockWait() != "": // the asker may have no right to read the prefix of the lock
		add(erasure.Mirror, " waits for its restart lock, and still has an old version of %s: `syncagent status` there says why", ended)
	case ended != "":
		add(erasure.Mirror, " is %s, and still has an old version of %s", word, ended)
	case !h.mayHave:
	case errors.Is(h.err, errEarlierService):
		add(erasure.EarlierRelease, " may have an old version, and %v", h.err)
	case h.err != nil:
		add(erasure.Mirror, " may have an old version, and cannot be asked: %v", h.err)
	case h.copies.GetUnknown():
		add(erasure.Mirror, " is %s, and its file may have an old version", word)
	case len(h.copies.GetLeftovers()) > 0:
		add(erasure.Working, " has yet to remove or replace %s", strings.Join(h.copies.GetLeftovers(), ", "))
	}
	if h.mayHave && len(h.copies.GetSetAside()) > 0 {
		add(erasure.SetAside, " leaves files that may have an old version: %s", strings.Join(h.copies.GetSetAside(), ", "))
	}
	return all
}

// firstEnded returns the lowest path among some versions that the asked or the accepted items end; empty: there is none. The accepted
// ones count because the item for a rollout's copy may be in another question than the one for its target.
func (s *Set) firstEnded(uses []mirror.Planned, asked *erasure.Set) (first string, err error) {
	accepted := s.o.Store.Erasures()
	if len(uses) == 0 || (asked == nil && accepted == nil) {
		return "", nil
	}
	for i, use := range uses { // a value that was renewed since is the live one, although files know it by its first version
		uses[i].Version, _ = s.o.Store.LastVersion(use.Path, use.Version)
	}
	snap, err := s.o.Store.Store.Snapshot()
	if err != nil {
		return "", err
	}
	defer snap.Close()
	for _, use := range uses {
		stored, err := pathInStore(snap, use.Path, use.Version)
		if err != nil {
			return "", err
		}
		key := s.o.Network.PathKey(stored)
		ends := asked.Ends(key, use.Version) || accepted.Ends(key, use.Version)
		if ends && (first == "" || use.Path < first) {
			first = use.Path
		}
	}
	return first, nil
}

// pathInStore returns where the store has a version that files know under a path: there, or in a rollout above it.
func pathInStore(snap *crdtstore.Snapshot, path string, v record.Version) (string, error) {
	places := []string{path}
	for prefix := range record.Prefixes(path) {
		if prefix != path {
			places = append(places, rollout.FilePath(prefix, record.Relative(prefix, path)))
		}
	}
	for _, at := range places {
		if record.CheckPath(at) != nil { // too long or too deep for a rollout
			continue
		}
		if has, err := snap.HasSlot(at, v); err != nil || has {
			return at, err
		}
	}
	return path, nil
}

// checkNotErased returns an error if a new directory would be filled with an erased version, because other hosts still run it. This
// host may have spared that version, but only for the mirrors that had it.
func (s *Set) checkNotErased(runs map[string]record.Version, r *apiv1.ReportMirrorRequest) error {
	prefix := r.GetPrepare().GetFill()[0] // only a mirror of one prefix has patterns
	patterns, invalid := mirror.NewFilter(r.GetInclude(), r.GetExclude(), prefix)
	var needed []mirror.Planned
	for path, v := range runs {
		leftOut := invalid == nil && record.Covers(prefix, path) && !patterns.Takes(record.Relative(prefix, path))
		if !v.IsZero() && !leftOut {
			needed = append(needed, mirror.Planned{Path: path, Version: v})
		}
	}
	path, err := s.firstEnded(needed, nil)
	if path != "" {
		return api.Errorf(api.CodeBusy, "other hosts hold back a change, and still run an erased version of %s%s", path, state.StaysEmpty)
	}
	return err
}

// askCopies returns the answers of all mirrors that may have some paths.
func (s *Set) askCopies(ctx context.Context, paths *askedPaths) []*holder {
	ctx, cancel := context.WithTimeout(ctx, copiesWait)
	defer cancel()
	var all []*holder
	for _, one := range s.list() {
		reads, ask := one.MayHave()
		if !ask {
			continue
		}
		h := &holder{mirror: one, state: one.State()}
		isTemplate := h.state.Status.GetMode() == api.ModeTemplate
		if isTemplate && len(reads) == 0 && h.state.Word() != mirror.StateOK { // it has not said yet what it reads
			reads = []string{"/"}
		}
		h.mayHave = slices.ContainsFunc(reads, paths.mayLieBelow)
		if h.mayHave || isTemplate { // a template may have values that it does not read any more
			all = append(all, h)
		}
	}
	if len(all) == 0 {
		return nil
	}
	q := paths.question()
	parallel.Each(len(all), func(i int) { all[i].err = all[i].ask(ctx, q) })
	return all
}

// ask sets copies and uses. A service takes one question at a time.
func (h *holder) ask(ctx context.Context, q *apiv1.MirrorCopiesQuestion) error {
	result, err := h.mirror.Do(ctx, &apiv1.MirrorCommand{Copies: q})
	for err != nil && kv.CodeOf(err) == api.CodeBusy && pause.For(ctx, copiesAgain) {
		result, err = h.mirror.Do(ctx, &apiv1.MirrorCommand{Copies: q})
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return errors.New("it has not answered in time")
	case err != nil:
		return err
	case result.GetCopies() == nil:
		return errEarlierService
	}
	h.copies = result.GetCopies()
	h.uses, err = state.WaitingOf(h.copies.GetUses())
	return err
}
