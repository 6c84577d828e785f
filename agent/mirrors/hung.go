package mirrors

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"syncagent/agent/config"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// A call to a mount that hangs cannot be cancelled, so only the goroutine of a mirror may make one. A mirror whose path hangs is left out
// when a group is made, until Set.Retry finds that it answers. One that hangs at the end of its group is left behind. It keeps the lock of
// its journal, so its successor begins only after it has ended.

const (
	hangCheck = time.Second // how often the end of a group looks whether it waits for a mirror that hangs
	atOnce    = 32          // paths that are probed, each of which may take a thread, or hosts that are asked
)

// paths finds out whether paths can be looked up. The zero value is ready, and safe for concurrent use.
type paths struct {
	lookUp func(path string) // for tests; nil: on the disk

	mu        sync.Mutex
	probes    map[string]*stall.Probe[struct{}]
	abandoned []*Mirror // that were left behind and have not ended
}

// abandon notes that a mirror is left behind, until it has ended.
func (p *paths) abandon(one *Mirror, ended <-chan error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandoned = append(p.abandoned, one)
	go func() {
		<-ended //nolint:errcheck // its group has ended, and its successor meets the same fault
		p.mu.Lock()
		defer p.mu.Unlock()
		p.abandoned = slices.DeleteFunc(p.abandoned, func(other *Mirror) bool { return other == one })
	}()
}

// awaitsPredecessor reports whether a mirror fails while one that was left behind still has its directory.
func (one *Mirror) awaitsPredecessor() bool {
	p := one.paths.Load()
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.abandoned, func(old *Mirror) bool { return old != one && old.target == one.target }) &&
		one.Mirror.Status().State == mirror.StateFailing
}

// hangs takes two seconds to report that a path hangs, and no time to report that it still does.
func (p *paths) hangs(path string) bool {
	p.mu.Lock()
	if p.probes == nil {
		p.probes = map[string]*stall.Probe[struct{}]{}
	}
	probe := p.probes[path]
	if probe == nil {
		probe = &stall.Probe[struct{}]{}
		p.probes[path] = probe
	}
	p.mu.Unlock()
	_, answered := probe.Call(func() (none struct{}) {
		p.touch(path)
		return none
	})
	return !answered
}

// touch returns when the file systems on a path have answered.
func (p *paths) touch(path string) {
	if p.lookUp != nil {
		p.lookUp(path)
	} else {
		_, _ = filepath.EvalSymlinks(path) // an error is an answer, too
	}
}

// triggerFiles are the triggers of a directory, and what is wrong with others.
type triggerFiles struct {
	specs []trigger.Spec
	err   error
}

// survey reads the directories of triggers, and finds the paths of a configuration that hang.
func (p *paths) survey(c *config.Config) (files map[string]triggerFiles, hung map[string]bool) {
	dirs := c.TriggerDirs()
	read := make([]triggerFiles, len(dirs))
	inParallel(len(dirs), func(i int) {
		read[i].specs, read[i].err = stall.Read(dirs[i], func() ([]trigger.Spec, error) {
			p.touch(dirs[i])
			return c.LoadTriggers(dirs[i])
		})
	})
	all := slices.Clone(dirs)
	for i := range c.Mirrors {
		all = append(all, c.Mirrors[i].Target())
	}
	for i := range c.Templates {
		all = append(all, c.Templates[i].Destination)
	}
	files, hung = map[string]triggerFiles{}, p.hanging(all)
	for i, dir := range dirs {
		files[dir] = read[i]
		if hung[dir] { // nobody can tell whether a link leads from there into a mirror
			files[dir] = triggerFiles{err: fmt.Errorf("%s: %w", dir, stall.ErrHangs)}
		}
	}
	return files, hung
}

// inParallel calls look with each number below n.
func inParallel(n int, look func(i int)) {
	var all errgroup.Group
	all.SetLimit(atOnce)
	for i := range n {
		all.Go(func() error { look(i); return nil })
	}
	_ = all.Wait() // none fails
}

// hanging returns the paths that hang. It overwrites its argument.
func (p *paths) hanging(rest []string) map[string]bool {
	hung := map[string]bool{}
	// An answer may have come from a cache that has expired while another path took its time. So the last round has to be a quick one.
	for before := -1; len(hung) > before; {
		before = len(hung)
		hangs := make([]bool, len(rest))
		inParallel(len(rest), func(i int) { hangs[i] = p.hangs(rest[i]) })
		for i, path := range rest {
			if hangs[i] {
				hung[path] = true
			}
		}
		rest = slices.DeleteFunc(rest, func(path string) bool { return hung[path] })
	}
	return hung
}

// hangsBelow reports whether a directory, or a path in it, is among those that hang.
func hangsBelow(dir string, hung map[string]bool) bool {
	for path := range hung {
		if record.Covers(filepath.Clean(dir), filepath.Clean(path)) {
			return true
		}
	}
	return false
}

// runUnlessHung is Run, but does not wait for a mirror that hangs after the end of ctx.
func (one *Mirror) runUnlessHung(ctx context.Context, disk *paths) error {
	if one.paused { // a service, which only reports
		<-ctx.Done()
		return nil
	}
	one.paths.Store(disk)
	ended := make(chan error, 1)
	go func() {
		if err := one.MakeRoom(); err != nil { // the mirror then halts, and says what is in its way
			cmp.Or(one.log, slog.Default()).Warn("the place of the file cannot be prepared", "error", err)
		}
		ended <- one.Run(ctx)
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(hangCheck):
		}
		if one.stalled() != "" || disk.hangs(one.Status().Dir) {
			cmp.Or(one.log, slog.Default()).Warn("the mirror hangs, and is left behind: it ends when its file system answers")
			disk.abandon(one, ended)
			return nil
		}
	}
}
