package template

import (
	"errors"
	"maps"

	"syncagent/internal/record"
)

// culprit is a write with a TTL that cannot be rendered, see broken.go.
type culprit struct {
	write record.ID
	read  Used // by its last try and not by the text, such as the settings of a backend: a change there may repair it
}

// writesOfCulprits returns the writes of some lists of culprits.
func writesOfCulprits(lists ...[]culprit) (writes []record.ID) {
	for _, list := range lists {
		for _, c := range list {
			writes = append(writes, c.write)
		}
	}
	return writes
}

// queueSuspects orders the suspects for their tries. Old are the known culprits that would read the same values again, in their order.
func queueSuspects(store Reader, suspects []record.ID, known []culprit) (fresh, old []culprit) {
	isFresh := make(map[record.ID]bool, len(suspects))
	for _, write := range suspects {
		isFresh[write] = true
	}
	for _, c := range known {
		if isFresh[c.write] && c.read.isCurrent(store) {
			isFresh[c.write] = false
			old = append(old, c)
		}
	}
	for _, write := range suspects {
		if isFresh[write] {
			fresh = append(fresh, culprit{write: write})
		}
	}
	return fresh, old
}

// isCurrent reports whether a store still has the values that were used, and no others in the lists. A list that cannot be read
// shows no change: it may have been denied before, too.
func (u *Used) isCurrent(store Reader) bool {
	for path, v := range u.versions {
		now, _, err := store.Get(path)
		if err != nil || now.Version != v {
			return false
		}
	}
	for path := range u.unread {
		if _, _, err := store.Get(path); err == nil { // the right to read it is back
			return false
		}
	}
	same := func(now Value) error {
		if now.Version != u.versions[now.Path] {
			return errChanged
		}
		return nil
	}
	for prefix := range u.prefixes {
		if errors.Is(store.List(prefix, false, same), errChanged) {
			return false
		}
	}
	return true
}

// readBeyond returns the present values that a rendering has read, and a text has not.
func (r *rendering) readBeyond(text *Used) Used {
	beyond := newUsed()
	maps.Copy(beyond.unread, r.Used.unread)
	for path, v := range r.Used.versions {
		_, inText := text.Version(path)
		_, held := r.held[path]
		if !inText && !held {
			beyond.versions[path] = v
		}
	}
	for prefix := range r.Used.prefixes {
		if !text.listed(prefix) {
			beyond.prefixes[prefix] = struct{}{}
		}
	}
	return beyond
}

// readByFailures returns the values that the failed rendering and the tries of the culprits have read.
func (r *rendering) readByFailures() Used {
	all := newUsed()
	add := func(u Used) {
		maps.Copy(all.versions, u.versions)
		maps.Copy(all.unread, u.unread)
		maps.Copy(all.prefixes, u.prefixes)
	}
	for _, c := range r.culprits {
		add(c.read)
	}
	if r.failed != nil {
		add(r.failed.Used)
	}
	return all
}
