package hostlock

import (
	"maps"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/selfpath"
)

// This file reads from the store which hosts have registered for a restart lock, and what their values say.
//
// A host keeps its value at PREFIX/NAME/lock. Any other value below PREFIX/NAME is a mark, by which an operator says that the host is down.
// A host has registered if it has written its value, or if it is marked. Only the present name of a member counts, so a host that is
// retired, revoked or replaced blocks nobody.

// storedLock is what one state of this host's store says about a lock.
type storedLock struct {
	// ownPath is the path of this host's value.
	ownPath string
	// own has this host's value and its version. It is zero unless the store shows a value that this host has written itself.
	own restartlock.Host
	// ownRemoved says that this host's value has been deleted.
	ownRemoved bool
	// others are the other hosts that have registered, sorted by name.
	others []otherHost
}

// otherHost is another host of a lock.
type otherHost struct {
	// Host has the name of the host and what the store says about it.
	restartlock.Host
	// key identifies the host in the network.
	key record.PublicKey
	// path is where the host keeps its value.
	path string
}

// keysOf returns the keys of some hosts.
func keysOf(hosts []otherHost) (keys []record.PublicKey) {
	for _, h := range hosts {
		keys = append(keys, h.key)
	}
	return keys
}

// readLock returns what the store says about the lock with a prefix. The store lists no value whose author the policy no longer allows.
// Only with thorough does readLock find a host that has just such a void value, since that costs a look-up for each member.
func readLock(store Store, prefix string, thorough bool) (stored storedLock, err error) {
	snap, err := store.Snapshot()
	if err != nil {
		return stored, err
	}
	defer snap.Close()
	rights, self := store.Policy(), store.Self()
	listed := map[record.PublicKey][]crdtstore.Item{}
	if thorough {
		for _, key := range rights.Members() {
			listed[key] = nil
		}
	}
	err = snap.List(prefix, false, func(i crdtstore.Item) error {
		for _, key := range hostsOf(rights, prefix, i) {
			if len(listed[key]) < 2 { // of any two values of a host, one is a mark, and one mark is enough
				listed[key] = append(listed[key], i)
			}
		}
		return nil
	})
	if err != nil {
		return stored, err
	}
	stored.ownPath = restartlock.Path(prefix, rights.Alias(self))
	own, err := readValue(snap, self, stored.ownPath)
	if err != nil {
		return stored, err
	}
	if own.Doubt == restartlock.NoDoubt && own.registered {
		stored.own = own.Host
	}
	stored.ownRemoved = own.removed
	byName := func(a, b record.PublicKey) int { return strings.Compare(rights.Alias(a), rights.Alias(b)) }
	for _, key := range slices.SortedFunc(maps.Keys(listed), byName) {
		if key == self || !isNamedMember(rights, key) {
			continue
		}
		path := restartlock.Path(prefix, rights.Alias(key))
		h, err := readValue(snap, key, path)
		if err != nil {
			return stored, err
		}
		if i := slices.IndexFunc(listed[key], func(i crdtstore.Item) bool { return i.Path != path }); i >= 0 {
			mark := listed[key][i]
			h.registered, h.Doubt, h.Mark, h.Since = true, restartlock.Marked, mark.Path, mark.Version.HLC.Time()
		}
		if h.registered {
			h.Name, h.Denied = rights.Alias(key), restartlock.Lacks(rights, key, prefix)
			stored.others = append(stored.others, otherHost{h.Host, key, path})
		}
	}
	return stored, nil
}

// hostsOf returns the hosts to which a value below the prefix of a lock belongs. People type marks, so a mark below a short name such as
// web3 counts for every member with that short name. The exception is a value left by a former host whose full name was web3.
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

// isNamedMember reports whether a host is a present member of the network, with a name that can be part of a path.
func isNamedMember(rights *acl.Policy, key record.PublicKey) bool {
	return rights.Member(key) && rights.Live(key) && selfpath.IsName(rights.Alias(key))
}

// storedValue is what the store has at the path of one host's value.
type storedValue struct {
	// Host has the value, its version, and the reason to doubt it, if there is one.
	restartlock.Host
	// registered says that the host has written its value, and that nobody has deleted it since.
	registered bool
	// removed says that the host has written its value, and that the store now shows a delete.
	removed bool
}

// readValue reads the value of the host with a key. The result is zero if that host has never written to the path.
func readValue(snap Snapshot, key record.PublicKey, path string) (h storedValue, err error) {
	last, void, deletes, err := snap.LastWriteBy(key, path)
	if err != nil || last.IsZero() {
		return h, err
	}
	version, visible, err := snap.Shown(path)
	if err != nil {
		return h, err
	}
	h.Version, h.Since = version, version.HLC.Time()
	if void && last.Compare(version) > 0 { // the policy hides the host's last write, which may have said "holds"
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
