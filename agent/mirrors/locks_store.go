package mirrors

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/selfpath"
)

// This file reads from the store which hosts take part in a restart lock. Only the present name of a member counts, and only if that
// member has written its value at some time, or is marked. So a host that is retired, revoked or replaced leaves nothing behind.

var errLeaves = errors.New("this host leaves")

// lockHost is a host that has registered for a lock.
type lockHost struct {
	restartlock.Host
	key  record.PublicKey
	path string // of its value
}

// lockView is one state of a lock in this host's store.
type lockView struct {
	path    string           // of this host's value
	own     restartlock.Host // without a version unless this host has written what is shown
	removed bool             // a delete is shown there
	others  []lockHost
}

func (v lockView) keys() (keys []record.PublicKey) {
	for _, h := range v.others {
		keys = append(keys, h.key)
	}
	return keys
}

// read returns the state of a lock. Only with thorough does it find the hosts whose values are all void, since that costs a look-up
// for each member.
func (all *locks) read(prefix string, thorough bool) (v lockView, err error) {
	snap, err := all.o.Store.Store.Snapshot()
	if err != nil {
		return v, err
	}
	defer snap.Close()
	rights, self := all.o.Store.Policy(), all.o.Store.Self()
	shown := map[record.PublicKey][]crdtstore.Item{}
	if thorough {
		for _, key := range rights.Members() {
			shown[key] = nil
		}
	}
	err = snap.List(prefix, false, func(i crdtstore.Item) error {
		for _, key := range hostsOf(rights, prefix, i) {
			if len(shown[key]) < 2 { // its value, or not: one other is enough
				shown[key] = append(shown[key], i)
			}
		}
		return nil
	})
	if err != nil {
		return v, err
	}
	v.path = restartlock.Path(prefix, rights.Alias(self))
	own, err := hostOf(snap, self, v.path)
	if err != nil {
		return v, err
	}
	if own.Doubt == restartlock.NoDoubt && own.registered {
		v.own = own.Host
	}
	v.removed = own.removed
	for _, key := range slices.SortedFunc(maps.Keys(shown), func(a, b record.PublicKey) int { return strings.Compare(rights.Alias(a), rights.Alias(b)) }) {
		if key == self || !mayCount(rights, key) {
			continue
		}
		path := restartlock.Path(prefix, rights.Alias(key))
		h, err := hostOf(snap, key, path)
		if err != nil {
			return v, err
		}
		if i := slices.IndexFunc(shown[key], func(i crdtstore.Item) bool { return i.Path != path }); i >= 0 {
			mark := shown[key][i]
			h.registered, h.Doubt, h.Mark, h.Since = true, restartlock.Marked, mark.Path, mark.Version.HLC.Time()
		}
		if h.registered {
			h.Name, h.Denied = rights.Alias(key), restartlock.Lacks(rights, key, prefix)
			v.others = append(v.others, lockHost{h.Host, key, path})
		}
	}
	return v, nil
}

// hostsOf returns the hosts for which a value below the prefix of a lock counts. People type a mark, so that also counts below a short
// name, unless a former host of just that name has left it there.
func hostsOf(rights *acl.Policy, prefix string, i crdtstore.Item) (keys []record.PublicKey) {
	name, _, _ := strings.Cut(record.Relative(prefix, i.Path), "/")
	if key, named := rights.KeyOf(name); named {
		keys = append(keys, key)
	}
	isLeftOver := rights.Alias(i.Author) == name && !rights.Live(i.Author)
	if i.Path == restartlock.Path(prefix, name) || isLeftOver {
		return keys
	}
	for _, key := range rights.Members() {
		if (acl.Identity{Alias: rights.Alias(key)}).MayBeCalled(name) {
			keys = append(keys, key)
		}
	}
	return keys
}

func mayCount(rights *acl.Policy, key record.PublicKey) bool {
	return rights.Member(key) && rights.Live(key) && selfpath.IsName(rights.Alias(key))
}

// storedHost is what the store has at the path of a host's value.
type storedHost struct {
	restartlock.Host
	registered bool
	removed    bool // a delete is shown
}

func hostOf(snap *crdtstore.Snapshot, key record.PublicKey, path string) (h storedHost, err error) {
	last, void, deletes, err := snap.LastWriteBy(key, path)
	if err != nil || last.IsZero() {
		return h, err
	}
	version, visible, err := snap.Shown(path)
	if err != nil {
		return h, err
	}
	h.Version, h.Since = version, version.HLC.Time()
	if void && last.Compare(version) > 0 {
		h.registered, h.Doubt, h.Since = !deletes, restartlock.Void, last.HLC.Time()
		return h, nil
	}
	if !visible {
		h.removed = !version.IsZero()
		return h, nil
	}
	item, err := snap.Get(path, true)
	h.registered, h.Value = true, restartlock.Parse(string(item.Value))
	if item.Author != key {
		h.Doubt = restartlock.Overwritten
	}
	return h, err
}

// shownAt returns the version that decides what a path shows; zero if there is none, or if the agent stops.
func (all *locks) shownAt(path string) record.Version {
	stored, _ := storedAt(all.o.Store, []string{path})
	return stored[path].version
}

// deleteValues deletes all values that count for this host, and reports whether none is left. The caller holds writing.
func (all *locks) deleteValues(ctx context.Context, prefix string) (gone bool, err error) {
	rights, self := all.o.Store.Policy(), all.o.Store.Self()
	if !mayCount(rights, self) {
		return rights != nil, nil
	}
	snap, err := all.o.Store.Store.Snapshot()
	if err != nil {
		return false, err
	}
	defer snap.Close()
	name := rights.Alias(self)
	path := restartlock.Path(prefix, name)
	own, err := hostOf(snap, self, path)
	if err != nil || !rights.MayWritePath(self, path) {
		return !own.registered, err
	}
	var ops []crdtstore.Op
	if own.registered {
		ops = append(ops, crdtstore.Op{Path: path, Delete: true})
	}
	err = snap.Names(restartlock.HostPrefix(prefix, name), func(i crdtstore.Item) error {
		if i.Path != path && rights.MayWritePath(self, i.Path) && len(ops) < record.MaxSlots {
			ops = append(ops, crdtstore.Op{Path: i.Path, Delete: true})
		}
		return nil
	})
	if err == nil && len(ops) > 0 {
		_, err = all.o.Store.Write(ctx, ops)
	}
	return err == nil && len(ops) < record.MaxSlots, err
}

// vouchesFor reports false if the store shows a version of this host's value that no round has seen. A restore through this agent
// writes with its key, so other hosts could not tell that from its own word.
func (all *locks) vouchesFor(path string, shown record.Version) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for prefix, l := range all.byPrefix {
		isOwn := record.Covers(prefix, path) && path == restartlock.Path(prefix, all.o.Store.Policy().Alias(all.o.Store.Self()))
		if isOwn && l.version != shown && (l.held || l.anyUser((*lockUse).mayBeDown)) {
			l.wake.Notify()
			return false
		}
	}
	return true
}
