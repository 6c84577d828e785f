// Package children runs child processes in a program that may be process 1 of a container, and keeps a daemon's timer slack and CAP_LEASE
// from them.
//
// Process 1 inherits every process whose parent has ended, and must collect its exit status, or it stays a zombie. ReapOrphans does that,
// and leaves alone the children that Start started, whose status their callers need. A program that calls ReapOrphans must start all
// its children with Start.
package children

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/pause"
)

var (
	starting sync.RWMutex // shared while a child is started and not yet in awaited; the reaper holds it alone
	awaited  sync.Map     // the IDs of children whose status a caller of Start collects
)

// Start starts a command, with the timer slack that this process was started with. The caller must call wait, in place of cmd.Wait.
func Start(cmd *exec.Cmd) (wait func() error, err error) {
	starting.RLock()
	defer starting.RUnlock()
	runtime.LockOSThread() // a process inherits from the thread that starts it
	defer runtime.UnlockOSThread()
	withholdLease()
	if err := withOriginalSlack(cmd.Start); err != nil {
		return nil, err
	}
	pid := cmd.Process.Pid
	awaited.Store(pid, cmd)
	return func() error {
		defer awaited.CompareAndDelete(pid, cmd) // a later child may have the same ID by now
		return cmd.Wait()
	}, nil
}

// withholdLease keeps CAP_LEASE from the programs that this thread starts. With it, a command could delay any writer of a file that it can
// read. The thread itself keeps the capability.
func withholdLease() {
	_ = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_LOWER, unix.CAP_LEASE, 0, 0) // it fails only without ambient capabilities
}

// ReapOrphans collects the status of inherited processes until ctx ends. It returns at once unless this is process 1.
func ReapOrphans(ctx context.Context) {
	if os.Getpid() == 1 {
		reap(ctx)
	}
}

func reap(ctx context.Context) {
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	defer signal.Stop(ended)
	for ctx.Err() == nil {
		switch found, ours := reapOne(); {
		case ours: // it hides the others until its caller has collected it
			pause.For(ctx, 10*time.Millisecond)
		case !found:
			select {
			case <-ctx.Done():
			case <-ended:
			}
		}
	}
}

// reapOne looks for a child that has ended, and collects it unless it is one of Start.
func reapOne() (found, ours bool) {
	starting.Lock()
	defer starting.Unlock()
	var info unix.Siginfo
	if unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil) != nil || info.Signo == 0 {
		return false, false
	}
	pid := int((*childInfo)(unsafe.Pointer(&info)).pid) //nolint:gosec // see childInfo
	if _, ours := awaited.Load(pid); ours {
		return true, true
	}
	_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil) // nobody wants its status
	return true, false
}

// childInfo is the beginning of the kernel's siginfo_t for SIGCHLD, see sigaction(2).
type childInfo struct {
	_   [3]int32   // signal, errno, code
	_   [0]uintptr // the rest is aligned like a pointer
	pid int32
}
