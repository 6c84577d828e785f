package chaos

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"syncagent/internal/sys/stall"
	"syncagent/test/process"
)

// untruthLimit is how long a host may say that it is ok while a file differs from its store. Beside the product's limit, it has time
// for the looks of the agent and of this test on a busy machine.
const untruthLimit = stall.Limit + 15*time.Second

// files is a host's mirror of /hot, and what was seen of it.
type files struct {
	dir    string    // where the test reads them
	server *exec.Cmd // of the mount through which the agent writes them; nil: there is none

	mu     sync.Mutex
	untrue map[string]untruth // by path, at the last look
	looked time.Time          // when that began
	err    error              // the first untruth that lasted too long
}

// untruth is a file that differs from the store of a host without an alarm.
type untruth struct {
	content string // empty: there is no file
	since   time.Time
}

// mirror configures the mirror of a host. With mounted, it lies on a file system that can be made to hang, if bindfs works here.
func (h *host) mirror(t *testing.T, mounted bool) {
	t.Helper()
	back := filepath.Join(h.Dir, "files")
	h.files.dir = filepath.Join(back, "hot")
	dir := h.files.dir
	if mounted {
		share := filepath.Join(h.Dir, "share")
		if err := h.files.mount(t, back, share); err != nil {
			t.Logf("not done here: a mount for the files of %s: %v", h.Name, err)
		} else {
			dir = filepath.Join(share, "hot")
		}
	}
	h.Configure(fmt.Sprintf("mirrors:\n- {prefix: /hot, dir: %q, max_delete: 1}\n", dir))
}

func (f *files) mount(t *testing.T, back, share string) error {
	t.Helper()
	if err := errors.Join(os.Mkdir(back, 0o700), os.Mkdir(share, 0o700)); err != nil {
		return err
	}
	server := process.Command(back, "bindfs", "-f", back, share)
	if err := server.Start(); err != nil {
		return err
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
		_ = syscall.Unmount(share, syscall.MNT_DETACH) // it may never have been mounted
	})
	if err := eventually(*limit, func() error { return command("", "mountpoint", "-q", share) }); err != nil {
		return err
	}
	f.server = server
	return nil
}

// watchFiles compares the files of a host with its store and its alarms, until the test ends.
func (h *host) watchFiles(t *testing.T) {
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	watching.Go(func() {
		for t.Context().Err() == nil {
			began := time.Now()
			h.files.note(began, h.untrueFiles())
			time.Sleep(250 * time.Millisecond)
		}
	})
}

// untrueFiles returns the content of the files that differ from the store, if the host says that it is ok. One that does not answer
// says nothing.
func (h *host) untrueFiles() map[string]string {
	s, err := h.TryStatus()
	if err != nil || !s.GetReady() || len(s.GetAlarms()) > 0 {
		return nil
	}
	stored, err := h.list(callLimit, "/hot")
	if err != nil {
		return nil
	}
	untrue := map[string]string{}
	for i := range hotPaths {
		path := fmt.Sprint("/hot/", i)
		b, _ := os.ReadFile(filepath.Join(h.files.dir, filepath.Base(path))) // an empty value is a delete
		if string(b) != string(content(stored[path].value)) {
			untrue[path] = string(b)
		}
	}
	return untrue
}

// note takes the result of a look. A file that has changed since the last one is catching up, so its time begins again.
func (f *files) note(at time.Time, untrue map[string]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := map[string]untruth{}
	for path, content := range untrue {
		u, known := f.untrue[path]
		if !known || u.content != content {
			u = untruth{content, at}
		}
		now[path] = u
		if f.err == nil && at.Sub(u.since) > untruthLimit {
			f.err = fmt.Errorf("it has said ok for %s, while the file of %s differs from its store", at.Sub(u.since).Round(time.Second), path)
		}
	}
	f.untrue, f.looked = now, at
}

// truthful waits until the host has the files of its store or does not say that it is ok. It returns an error if that ever took too
// long. Nobody may be writing.
func (h *host) truthful() error {
	f, asked := &h.files, time.Now()
	var verdict error
	err := eventually(startLimit, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		verdict = f.err
		if verdict == nil && (f.looked.Before(asked) || len(f.untrue) > 0) {
			return errors.New("its files do not settle")
		}
		return nil
	})
	if err := errors.Join(verdict, err); err != nil {
		return fmt.Errorf("%s: %w", h.Name, err)
	}
	return nil
}

func TestUntruthIsFound(t *testing.T) {
	for looks, want := range map[string]bool{"old old old": true, "old newer newer": false, "old - old": false} {
		var f files
		for i, content := range strings.Fields(looks) {
			untrue := map[string]string{"/hot/1": content}
			if content == "-" { // equal, or an alarm
				untrue = nil
			}
			f.note(time.Unix(0, 0).Add(time.Duration(i)*stall.Limit), untrue)
		}
		if (f.err != nil) != want {
			t.Errorf("%s: %v", looks, f.err)
		}
	}
}
