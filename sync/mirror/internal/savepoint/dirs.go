package savepoint

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"syncagent/internal/sys/atomicfile"
)

// A directory that a trial has made must go with it: nginx, for one, fails on a directory among its files. But a command may have started
// a container that mounts it, and that would never see a new one. The command may be that of any mirror of the trial. So each mirror
// records when it makes directories and when it runs commands, and RemoveDirs compares the records of all.

// activity is the file "dirs" of a savepoint.
type activity struct {
	Made map[string]time.Time `json:"made,omitempty"` // root and parents that were missing, and when
	// Running counts the commands that have begun and not ended, also those that a crash has ended. Checks do not count.
	Running int       `json:"running,omitempty"`
	Ended   time.Time `json:"ended,omitzero"` // the last of them
	// Loads says that one of them was no probe, so the application may have been stopped.
	Loads bool `json:"loads,omitempty"`
}

func activityFile(stateDir string) string { return filepath.Join(stateDir, name, "dirs") }

func readActivity(stateDir string) (a activity, err error) {
	text, err := os.ReadFile(activityFile(stateDir))
	if errors.Is(err, fs.ErrNotExist) {
		return a, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}

// Recorder writes that file for a running mirror. It is safe for concurrent use, and does nothing once the savepoint is gone.
type Recorder struct {
	StateDir string
	mu       sync.Mutex
}

// MakesDir must be called before the mirror makes its root, if that is missing.
func (r *Recorder) MakesDir(root string) error {
	missing := map[string]time.Time{}
	for dir := root; isMissing(dir); dir = filepath.Dir(dir) {
		missing[dir] = time.Now()
	}
	if len(missing) == 0 {
		return nil
	}
	return r.update(func(a *activity) {
		maps.Copy(missing, a.Made)
		a.Made = missing
	})
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// CommandBegins must be called before any command but a check. Loads is false for a probe.
func (r *Recorder) CommandBegins(loads bool) error {
	return r.update(func(a *activity) {
		a.Running++
		a.Loads = a.Loads || loads
	})
}

// HasLoaded reports whether the mirror has started a command during the trial, other than its check and its probe.
func HasLoaded(stateDir string) (bool, error) {
	a, err := readActivity(stateDir)
	return a.Loads, err
}

// CommandEnded follows a CommandBegins that has succeeded.
func (r *Recorder) CommandEnded() error {
	return r.update(func(a *activity) {
		a.Running--
		a.Ended = time.Now()
	})
}

func (r *Recorder) update(change func(*activity)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !Exists(r.StateDir) {
		return nil
	}
	a, err := readActivity(r.StateDir)
	if err != nil {
		return err
	}
	change(&a)
	text, err := json.Marshal(a)
	if err == nil {
		err = atomicfile.Write(activityFile(r.StateDir), text, 0o600)
	}
	if !Exists(r.StateDir) { // its manager has removed it meanwhile
		return nil
	}
	return err
}

// RemoveDirs follows Restore for all state directories of a trial. It removes the empty directories that their mirrors have made since
// the last command, and returns the other new ones, sorted. It can be repeated.
func RemoveDirs(stateDirs []string) (stay []string, err error) {
	all := activity{Made: map[string]time.Time{}}
	for _, stateDir := range stateDirs {
		a, err := readActivity(stateDir)
		if err != nil {
			return nil, err
		}
		maps.Copy(all.Made, a.Made)
		all.Running += a.Running
		if a.Ended.After(all.Ended) {
			all.Ended = a.Ended
		}
	}
	for _, dir := range slices.Backward(slices.Sorted(maps.Keys(all.Made))) {
		unused := all.Running == 0 && all.Ended.Before(all.Made[dir])
		if unused && syscall.Rmdir(dir) == nil { // else it has the files of others, is a mount point, or is gone
			err = errors.Join(err, atomicfile.SyncDir(filepath.Dir(dir)))
		}
		if info, gone := os.Lstat(dir); gone == nil && info.IsDir() {
			stay = append(stay, dir)
		}
	}
	slices.Reverse(stay)
	return stay, err
}
