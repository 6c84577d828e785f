package mirrors

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

// A call to a mount that hangs cannot be cancelled, so only the goroutine of a mirror may make one. A mirror whose path hangs is left out
// by its agent until the path answers. One that hangs when it is to end is left behind. It keeps the lock of its
// journal, so its successor begins only after it has ended.

// hangCheck is how often a mirror that is to end looks whether it hangs.
const hangCheck = time.Second

// Disk finds out whether paths can be looked up. The zero value is ready, and safe for concurrent use.
type Disk struct {
	LookUp func(path string) // for tests; nil: on the disk

	mu        sync.Mutex
	probes    map[string]*stall.Probe[struct{}]
	abandoned []*Mirror // that were left behind and have not ended
}

// abandon notes that a mirror is left behind, until it has ended.
func (p *Disk) abandon(one *Mirror, ended <-chan error) {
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

// Hangs takes two seconds to report that a path hangs, and no time to report that it still does.
func (p *Disk) Hangs(path string) bool {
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
		p.Touch(path)
		return none
	})
	return !answered
}

// Touch returns when the file systems on a path have answered.
func (p *Disk) Touch(path string) {
	if p.LookUp != nil {
		p.LookUp(path)
	} else {
		_, _ = filepath.EvalSymlinks(path) // an error is an answer, too
	}
}

// runUnlessHung is Run, but does not wait for a mirror that hangs after the end of ctx.
func (one *Mirror) runUnlessHung(ctx context.Context, disk *Disk) error {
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
		if one.stalled() != "" || disk.Hangs(one.Status().Dir) {
			cmp.Or(one.log, slog.Default()).Warn("the mirror hangs, and is left behind: it ends when its file system answers")
			disk.abandon(one, ended)
			return nil
		}
	}
}
