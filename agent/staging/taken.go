package staging

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"syncagent/agent/rollout"
	"syncagent/internal/record"
	"syncagent/internal/sys/statefile"
)

// Taken remembers the rollouts that this host has taken, so that it takes each one once. When the policy takes away a right of the
// author, the host has its old files again. The same would happen in reverse when the right comes back, and nobody may be there to look
// after the change.
//
// It is kept in data_dir. It is safe for concurrent use; nil knows nothing.
type Taken struct {
	// Log gets the errors of writing the file; nil: the default logger. Set it before the first use.
	Log *slog.Logger

	readErr error

	mu    sync.Mutex
	file  statefile.File[rolloutsFile]
	taken map[string]takenRollout // by prefix: what files show now
	left  []string                // versions of plans, the latest last
}

type takenRollout struct {
	Plan string `json:"plan"` // version
	at   uint64 // number of the snapshot that showed it, so that an older one does not end it
}

// maxLeft bounds what is remembered: after so many rollouts nobody gives back the rights for the first one.
const maxLeft = 1000

type rolloutsFile struct {
	Taken map[string]takenRollout `json:"taken"`
	Left  []string                `json:"left"`
}

// OpenTaken reads what a host has taken from its data directory. If the file cannot be read, it starts empty: see Err.
func OpenTaken(dataDir string) *Taken {
	r := &Taken{file: statefile.At[rolloutsFile](filepath.Join(dataDir, "rollouts.json"))}
	f, err := r.file.Load()
	if err != nil {
		r.readErr = fmt.Errorf("read %s: %w", r.file.Name(), err)
	}
	r.taken, r.left = f.Taken, f.Left
	if r.taken == nil {
		r.taken = map[string]takenRollout{}
	}
	return r
}

// Err returns why OpenTaken could not read the file. A missing file is not an error.
func (r *Taken) Err() error { return r.readErr }

// take notes that the files of this host show a plan. It returns false if they did before, and then no more.
func (r *Taken) take(prefix, plan string, at uint64) bool {
	if r == nil {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now, known := r.taken[prefix]
	switch {
	case slices.Contains(r.left, plan):
		return false
	case known && now.Plan == plan:
		r.taken[prefix] = takenRollout{plan, max(at, now.at)}
		return true
	case known && at < now.at: // this snapshot is the older one
		return true
	case known:
		r.left = append(r.left, now.Plan)
	}
	r.taken[prefix] = takenRollout{plan, at}
	r.save()
	return true
}

// has reports whether the files of this host show the plan of a write, or have shown it.
func (r *Taken) has(write record.ID) bool {
	if r == nil {
		return true
	}
	ofWrite := func(plan string) bool {
		v, _, err := record.ParseVersion(plan)
		return err == nil && v.Write == write
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, now := range r.taken {
		if ofWrite(now.Plan) {
			return true
		}
	}
	for _, plan := range slices.Backward(r.left) {
		if ofWrite(plan) {
			return true
		}
	}
	return false
}

// leave notes that the files of this host show no rollout of a prefix.
func (r *Taken) leave(prefix string, at uint64) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now, known := r.taken[prefix]
	if !known || at <= now.at {
		return
	}
	delete(r.taken, prefix)
	r.left = append(r.left, now.Plan)
	r.save()
}

// save is called with the lock. If it fails, the host may take a rollout again after its next start.
func (r *Taken) save() {
	r.left = r.left[max(0, len(r.left)-maxLeft):]
	err := r.file.Save(rolloutsFile{r.taken, r.left})
	if err != nil {
		cmp.Or(r.Log, slog.Default()).Error("cannot record which rollouts this host has taken: after a restart it may take one again", "error", err)
	}
}

// HasLeft reports whether the rollout to which a path belongs is one that this host takes no more.
func (s Store) HasLeft(path string) bool {
	prefix, _, ok := record.CutRollout(path)
	if !ok || s.taken == nil {
		return false
	}
	n, err := s.Store.Snapshot()
	if err != nil {
		return false // the agent stops
	}
	defer n.Close()
	plan, _, err := n.Shown(rollout.PlanPath(prefix))
	s.taken.mu.Lock()
	defer s.taken.mu.Unlock()
	return err == nil && slices.Contains(s.taken.left, plan.String())
}
