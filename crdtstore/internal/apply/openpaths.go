package apply

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// OpenPath is how far the erasure of a path has come, by the last look at its slots.
type OpenPath struct {
	Looked  bool             // there was a look since its last item came, and since a covered version was last shown
	Behind  bool             // a covered version lingers, or an expired floor still has its value by this agent's clock
	Unasked []record.Version // erased values about which the mirrors have to be asked
	Spared  []record.Version // those that they need, by their last answer

	voidSince int64 // agent time since which no successor of the lingering version counts, Unix milliseconds; 0: one may
}

func (p OpenPath) finished() bool {
	return p.Looked && !p.Behind && len(p.Unasked) == 0 && len(p.Spared) == 0
}

// OpenPaths has the paths whose erasure is not finished. No row lists them: a start finds them in its pass over the slots. Only the loop
// changes it, after a commit. It is safe for concurrent use.
type OpenPaths struct {
	// Changed is notified when a look at the paths is worth it at once.
	Changed pause.Signal

	mu    sync.Mutex
	paths map[record.Tag]OpenPath
}

func newOpenPaths() *OpenPaths {
	return &OpenPaths{Changed: pause.NewSignal(), paths: map[record.Tag]OpenPath{}}
}

// Get returns the state of a path, and whether it is open.
func (o *OpenPaths) Get(path record.Tag) (OpenPath, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p, open := o.paths[path]
	return p, open
}

// Keys returns the open paths in descending order, in which a turn loads them fastest.
func (o *OpenPaths) Keys() []record.Tag {
	o.mu.Lock()
	keys := slices.Collect(maps.Keys(o.paths))
	o.mu.Unlock()
	slices.SortFunc(keys, func(a, b record.Tag) int { return bytes.Compare(b[:], a[:]) })
	return keys
}

// add asks for a look at some paths.
func (o *OpenPaths) add(paths []record.Tag) {
	if len(paths) == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, path := range paths {
		o.paths[path] = OpenPath{Spared: o.paths[path].Spared}
	}
	o.Changed.Notify()
}

// update takes the results of some looks.
func (o *OpenPaths) update(looked map[record.Tag]OpenPath) {
	if len(looked) == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for path, p := range looked {
		if p.finished() {
			delete(o.paths, path)
		} else {
			o.paths[path] = p
		}
	}
}
