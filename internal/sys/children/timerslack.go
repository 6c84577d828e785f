package children

import (
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The timers of a daemon may end up to a millisecond late. Its children do not inherit that.
//
// Go's monitor thread sleeps for 20 µs at a time while any goroutine runs or waits for the disk. With the kernel's default slack it
// wakes some fifty times for each change of a file, and takes a fifth of the agent's processor time. Only a privileged process can
// set the slack of that thread alone, so all threads get it. Waits for a disk, a socket or another thread are not timers, and end
// as early as before.

const (
	kernelDefault = 50 * time.Microsecond
	wide          = time.Millisecond
)

var widened atomic.Bool

// WidenTimerSlack sets the slack of all threads of the process. Call it at the start: it waits for every thread, and later a thread may be
// stuck on a disk that does not answer.
//
// It does nothing if:
//   - the operator has set a slack, for example with TimerSlackNSec of systemd;
//   - the quota of pending signals is nearly used up;
//   - the program uses cgo.
func WidenTimerSlack() {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	isDefault := err == nil && time.Duration(slack) == kernelDefault
	if !isDefault || !canSignalAllThreads() {
		return
	}
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(wide), 0)
	widened.Store(errno == 0)
}

// withOriginalSlack calls start with the slack from before Widen. The caller has locked its thread.
func withOriginalSlack(start func() error) error {
	if !widened.Load() {
		return start()
	}
	setOnThread(kernelDefault)
	defer setOnThread(wide)
	return start()
}

func setOnThread(slack time.Duration) {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(slack), 0, 0, 0) // the same call has worked in Widen
}
