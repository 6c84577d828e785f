package template

import (
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Behind a change that waits or is refused, texts are composed of the values of the last good one. The history keeps only a few versions
// of a busy path, so a Source keeps those of these values that later writes have replaced.

// superseded has the values of the last good text that the store does not show any more. It is safe for concurrent use.
type superseded struct {
	file string // empty: they are forgotten with the Source

	mu      sync.Mutex
	values  map[string]listedValue // by path
	offered map[string]Value       // of the text that the mirror has fetched last, which may become the good one
	saved   []listedValue          // in the file
}

func openSuperseded(memory string) *superseded {
	all := &superseded{values: map[string]listedValue{}}
	if memory != "" {
		all.file = memory + "-good"
		all.saved = readListed(all.file)
	}
	for _, v := range all.saved {
		all.values[v.Path] = v
	}
	return all
}

// update keeps the values of a good text that a rendering lacks, and forgets all others. Before is the rendering before that one.
func (all *superseded) update(good mirror.GoodText, before, now *rendering) {
	versions := good.Values().Shown()
	all.mu.Lock()
	defer all.mu.Unlock()
	if now.err != nil { // what a failed rendering has not read need not be gone
		maps.DeleteFunc(all.values, func(path string, v listedValue) bool { return versions[path] != v.Version })
		return
	}
	next := map[string]listedValue{}
	for path, v := range versions {
		switch v {
		case all.values[path].Version:
			next[path] = all.values[path]
		case now.read[path].Version:
		case before.read[path].Version:
			next[path] = listedValue{Value: before.read[path]}
		case all.offered[path].Version:
			next[path] = listedValue{Value: all.offered[path]}
		}
	}
	all.values = next
}

// reread notes what the file has by now. The Source before this one may have written it after openSuperseded.
func (all *superseded) reread() {
	saved := readListed(all.file)
	all.mu.Lock()
	defer all.mu.Unlock()
	all.saved = saved
}

// all returns the values, in no order.
func (all *superseded) all() []listedValue {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Collect(maps.Values(all.values))
}

// offer notes that the mirror has fetched a text.
func (all *superseded) offer(r *rendering) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.offered = r.read
}

// usable returns the values that may go into a text, by path. A secret with a TTL may only until its known expiry. Other values
// may until the mirror has planned without them: so those of the last rendering count, which may have expired a moment ago.
func (all *superseded) usable(last *rendering) map[string]Value {
	all.mu.Lock()
	defer all.mu.Unlock()
	values := make(map[string]Value, len(all.values))
	for path, v := range last.read {
		if mayStay(v) {
			values[path] = v
		}
	}
	for path, v := range all.values {
		if !v.Expires || mayStay(v.Value) || v.until.After(time.Now()) {
			values[path] = v.Value
		}
	}
	return values
}

// withExpiries returns the lifetimes of some versions with the expiries that the store has dropped, and remembers those that it has.
func (all *superseded) withExpiries(versions map[string]record.Version, told map[string]mirror.Lifetime) map[string]mirror.Lifetime {
	all.mu.Lock()
	defer all.mu.Unlock()
	lifetimes := make(map[string]mirror.Lifetime, len(told))
	maps.Copy(lifetimes, told)
	for path, v := range all.values {
		if versions[path] != v.Version {
			continue
		}
		l := lifetimes[path]
		if l.Expires.IsZero() {
			l.Expires = v.until
		}
		v.until = l.Expires
		all.values[path], lifetimes[path] = v, l
	}
	return lifetimes
}

// save writes the values if they have changed. It leaves out secrets.
func (all *superseded) save() error {
	all.mu.Lock()
	defer all.mu.Unlock()
	values := sortListed(slices.Collect(maps.Values(all.values)))
	values = slices.DeleteFunc(values, func(v listedValue) bool { return isSecret(v.Value) })
	if all.file == "" || slices.Equal(values, all.saved) {
		return nil
	}
	all.saved = values // also after an error, which is reported once
	return saveListed(all.file, values)
}

// notingReader notes the values whose texts it reads.
type notingReader struct {
	store Reader
	read  map[string]Value
}

// noting returns a reader that fills read, if the mirror can hold changes back.
func (s *Source) noting(store Reader) (r Reader, read map[string]Value) {
	if !s.tracks.Load() {
		return store, nil
	}
	read = make(map[string]Value, len(s.latest().read))
	return notingReader{store, read}, read
}

// Get implements Reader.
func (r notingReader) Get(path string) (Value, bool, error) {
	v, there, err := r.store.Get(path)
	if there && err == nil {
		v.Path = path
		r.read[path] = v
	}
	return v, there, err
}

// List implements Reader.
func (r notingReader) List(prefix string, texts bool, fn func(Value) error) error {
	return r.store.List(prefix, texts, func(v Value) error {
		if texts {
			r.read[v.Path] = v
		}
		return fn(v)
	})
}

// noteKeptAsRead adds the items of empty lists to what the notingReader has seen.
func (r *rendering) noteKeptAsRead() {
	if r.read != nil {
		maps.Copy(r.read, r.Used.kept)
	}
}
