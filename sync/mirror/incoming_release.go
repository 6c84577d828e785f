package mirror

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/statedir"
)

const (
	// releasedFile ends the name of the list in the state directory, which has a version on each line. The list is not in the journal,
	// because earlier releases refuse a journal with unknown fields.
	releasedFile = ".released"
	// maxReleased is how many versions the list has, and maxReleasedBytes more than they take.
	maxReleased      = 2000
	maxReleasedBytes = 1 << 20
)

// releases has the large values without room that an operator has told the mirror not to wait for. It is safe for concurrent use.
type releases struct {
	mu       sync.Mutex
	loaded   bool
	versions []record.Version // the oldest release first
	awaited  []Incoming       // after the last pass
	waiting  []string         // paths that wait for them; replaced, never changed
}

// offer sets what confirm releases.
func (r *releases) offer(awaited []Incoming, waiting []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.awaited = awaited
	r.waiting = waiting
}

func (r *releases) waitingPaths() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting
}

func (r *releases) has(state statedir.State, v record.Version) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.loaded {
		r.loaded = true
		// Without the list, the mirror asks for another confirmation.
		_ = state.With(func(dir fsys.Dir) error { return r.load(dir, state.Name(releasedFile)) })
	}
	return slices.Contains(r.versions, v)
}

func (r *releases) confirm(state statedir.State) (paths int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 {
		return 0, nil
	}
	for _, v := range r.awaited {
		r.versions = append(r.versions, v.Version)
	}
	r.awaited = nil
	r.versions = r.versions[max(0, len(r.versions)-maxReleased):]
	return len(r.waiting), state.With(func(dir fsys.Dir) error { return r.save(dir, state.Name(releasedFile)) })
}

// load leaves out a line that a crash has torn.
func (r *releases) load(dir fsys.Dir, name string) error {
	f, err := dir.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(f, maxReleasedBytes))
	for line := range strings.FieldsSeq(string(text)) {
		if v, _, err := record.ParseVersion(line); err == nil {
			r.versions = append(r.versions, v)
		}
	}
	return errors.Join(err, f.Close())
}

func (r *releases) save(dir fsys.Dir, name string) error {
	var text strings.Builder
	for _, v := range r.versions {
		text.WriteString(v.String() + "\n")
	}
	f, err := dir.Open(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.WriteString(f, text.String())
	return errors.Join(err, f.Sync(), f.Close(), dir.Sync())
}
