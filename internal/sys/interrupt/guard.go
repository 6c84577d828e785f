package interrupt

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// grace is how long work may take to end in order. It may never do that, if it writes to a pipe that nobody reads.
const grace = time.Second

// temporaries are the files and directories that must not outlive the process.
type temporaries struct {
	mu    sync.Mutex
	paths []string
}

type temporariesKey struct{}

// Guard runs work that removes its temporary files when it returns, and lets no signal that can be caught prevent that. A signal
// ends the context. If work does not return soon, Guard removes what Temporary has named, and ends the process. A write to a closed
// pipe fails with EPIPE meanwhile.
func Guard(ctx context.Context, work func(context.Context) error) error {
	var left temporaries
	ctx, cancel := context.WithCancel(context.WithValue(ctx, temporariesKey{}, &left))
	defer cancel()
	pipes, signals := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)
	signal.Notify(signals, fatalSignals()...)
	defer signal.Stop(signals)

	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	var caught os.Signal
	select {
	case err := <-done:
		return err
	case caught = <-signals:
		cancel()
	}
	select {
	case err := <-done:
		if caught == os.Interrupt || caught == syscall.SIGTERM { // the program reports these itself
			return err
		}
	case <-time.After(grace):
		left.remove()
	}
	Exit(caught.(syscall.Signal))
	return nil
}

// Exit ends the process with the code that a shell shows for a signal.
func Exit(by syscall.Signal) { os.Exit(128 + int(by)) }

// Temporary names a file or directory for the Guard of a context, if it has one.
func Temporary(ctx context.Context, path string) {
	if t, ok := ctx.Value(temporariesKey{}).(*temporaries); ok {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.paths = append(t.paths, path)
	}
}

// remove keeps the lock, so that the work fills no further file before the process ends.
func (t *temporaries) remove() {
	t.mu.Lock()
	for _, path := range t.paths {
		for range 10 { // the work may just be adding a file
			if os.RemoveAll(path) == nil {
				break
			}
		}
	}
}

// fatalSignals returns those that end a Go program, unless it was started to ignore them, as by nohup.
func fatalSignals() []os.Signal {
	all := []os.Signal{
		syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGILL, syscall.SIGTRAP, syscall.SIGABRT, syscall.SIGBUS, syscall.SIGFPE,
		syscall.SIGSEGV, syscall.SIGTERM, syscall.SIGSYS,
	}
	if runtime.GOOS == "linux" {
		const stackFault = syscall.Signal(16) // SIGSTKFLT, which other systems lack
		all = append(all, stackFault)
	}
	return slices.DeleteFunc(all, signal.Ignored)
}
