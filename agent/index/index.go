package index

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
)

// Config is an index of the entries below a prefix: by a field of values that are JSON, or by a segment of paths.
type Config struct {
	Name    string
	Prefix  string
	JSON    string // field.field
	Segment int    // from 1 on
}

// keys returns the values under which an entry is found. Ok is false if its value cannot be looked into.
func (c Config) keys(i *crdtstore.Item) (keys []string, ok bool) {
	if c.JSON == "" {
		if segments := strings.Split(i.Path, "/"); c.Segment < len(segments) { // the first is empty
			keys = append(keys, segments[c.Segment])
		}
		return keys, true
	}
	d := json.NewDecoder(bytes.NewReader(i.Value))
	d.UseNumber()
	var doc any
	if err := d.Decode(&doc); err != nil {
		return nil, false
	}
	if _, err := d.Token(); err != io.EOF { //nolint:errorlint // the decoder does not wrap it
		return nil, false
	}
	for name := range strings.SplitSeq(c.JSON, ".") {
		object, _ := doc.(map[string]any)
		doc = object[name]
	}
	list, isList := doc.([]any)
	if !isList {
		list = []any{doc}
	}
	for _, v := range list {
		if text, ok := keyText(v); ok && !slices.Contains(keys, text) {
			keys = append(keys, text)
		}
	}
	return keys, true
}

// keyText returns how a JSON value is written to look it up. Objects, null and lists in lists have no such form.
func keyText(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case json.Number:
		return v.String(), true
	case bool:
		if v {
			return "true", true
		}
		return "false", true
	}
	return "", false
}

// recentMoves is how many removals an index remembers, for readers whose snapshot is a little older than it.
const recentMoves = 4096

// index finds paths by what Config says. It follows the view a moment behind; its memory is in proportion to the entries
// that it has.
type index struct {
	config Config

	mu      sync.Mutex
	keys    map[string][]string            // of each path
	paths   map[string]map[string]struct{} // of each key
	left    map[string]struct{}            // paths whose value cannot be looked into
	moves   []move                         // the last removals, in order
	dropped uint64                         // readers of a lower number may miss removals that it does not remember
	whole   bool                           // the state that was there at the beginning is in it
	reached uint64                         // snapshots up to this number are in it
	next    chan struct{}                  // closed and replaced when there is more
}

// move is a removal of a path from under a key, which snapshots before number still have there.
type move struct {
	number    uint64 // 0: not known yet
	key, path string
}

func newIndex(c Config) *index {
	x := &index{config: c, next: make(chan struct{})}
	x.clear()
	return x
}

// clear begins anew. The caller holds mu, or the only reference.
func (x *index) clear() {
	x.keys, x.paths, x.left = map[string][]string{}, map[string]map[string]struct{}{}, map[string]struct{}{}
	x.moves, x.whole = nil, false
}

// event takes an event of a watch.
func (x *index) event(e crdtstore.Event) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch e.Type {
	case crdtstore.EventReset:
		x.clear()
	case crdtstore.EventPut:
		keys, ok := x.config.keys(&e.Item)
		x.set(strings.Clone(e.Item.Path), keys)
		if !ok {
			x.left[e.Item.Path] = struct{}{}
		}
	case crdtstore.EventDelete:
		x.set(e.Item.Path, nil)
	}
	return nil
}

// set puts a path under keys and takes it from under its old ones.
func (x *index) set(path string, keys []string) {
	for _, k := range x.keys[path] {
		if slices.Contains(keys, k) {
			continue
		}
		delete(x.paths[k], path)
		if len(x.paths[k]) == 0 {
			delete(x.paths, k)
		}
		if x.whole {
			x.moves = append(x.moves, move{0, k, path})
		}
	}
	delete(x.left, path)
	delete(x.keys, path)
	if len(keys) == 0 {
		return
	}
	x.keys[path] = keys
	for _, k := range keys {
		if x.paths[k] == nil {
			x.paths[k] = map[string]struct{}{}
		}
		x.paths[k][path] = struct{}{}
	}
}

// reach notes that everything up to a snapshot with this number was taken, and wakes those who wait for it.
func (x *index) reach(number uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.reached = number
	if !x.whole {
		x.whole, x.dropped = true, number
	}
	for i := len(x.moves) - 1; i >= 0 && x.moves[i].number == 0; i-- {
		x.moves[i].number = number
	}
	if n := len(x.moves) - recentMoves; n > 0 {
		x.dropped = x.moves[n-1].number
		x.moves = append([]move(nil), x.moves[n:]...)
	}
	close(x.next)
	x.next = make(chan struct{})
}

// has reports whether a snapshot is in the index. If not, next is closed when there is more.
func (x *index) has(number uint64) (has bool, next <-chan struct{}) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.whole && x.reached >= number, x.next
}

// find returns, ascending, all paths that a snapshot with this number may have under a key, and perhaps some that came after
// it. Ok is false if the snapshot is too old.
func (x *index) find(key string, number uint64) (paths []string, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	paths = slices.Collect(maps.Keys(x.paths[key]))
	for _, m := range x.moves {
		if m.key == key && (m.number == 0 || m.number > number) {
			paths = append(paths, m.path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths), number >= x.dropped
}

func (x *index) status() *apiv1.Index {
	x.mu.Lock()
	defer x.mu.Unlock()
	return &apiv1.Index{Name: x.config.Name, Entries: int64(len(x.keys)), Values: int64(len(x.paths)), LeftOut: int64(len(x.left)), Ready: x.whole}
}
