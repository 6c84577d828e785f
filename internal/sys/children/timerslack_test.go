package children

import (
	"errors"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// begin gives all threads a slack, as if the process had been started with it. The tests share the process, so none is parallel.
func begin(t *testing.T, slack time.Duration) {
	t.Helper()
	_, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0)
	if errno != 0 {
		t.Skipf("the slack of all threads cannot be set, as with cgo: %v", errno)
	}
	widened.Store(false)
}

// wantOnThreads checks more threads than the process has, so some of them are new.
func wantOnThreads(t *testing.T, want time.Duration) {
	t.Helper()
	const threads = 32
	var locked, ended sync.WaitGroup
	locked.Add(threads)
	for range threads {
		ended.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
			got, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
			if err != nil || time.Duration(got) != want {
				t.Errorf("a thread has a slack of %v (%v), want %v", time.Duration(got), err, want)
			}
		})
	}
	ended.Wait()
}

func wantInChild(t *testing.T, want time.Duration) {
	t.Helper()
	var out strings.Builder
	cmd := exec.Command("cat", "/proc/self/timerslack_ns")
	cmd.Stdout = &out
	if err := withOriginalSlack(cmd.Start); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	got, err := strconv.Atoi(strings.TrimSpace(out.String()))
	if err != nil || time.Duration(got) != want {
		t.Errorf("a child has a slack of %v (%v), want %v", time.Duration(got), err, want)
	}
}

func TestThreadsGetTheWideSlackAndChildrenDoNot(t *testing.T) {
	begin(t, kernelDefault)
	WidenTimerSlack()
	WidenTimerSlack()
	wantInChild(t, kernelDefault)
	wantOnThreads(t, wide)
}

func TestSlackOfTheOperatorStays(t *testing.T) {
	const chosen = 7 * time.Microsecond
	begin(t, chosen)
	WidenTimerSlack()
	wantInChild(t, chosen)
	wantOnThreads(t, chosen)
}

// Without the guard, this test does not fail but hangs.
func TestNoRoomForSignalsLeavesTheSlackAlone(t *testing.T) {
	var usual unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_SIGPENDING, &usual); err != nil {
		t.Fatal(err)
	}
	for _, room := range []uint64{0, 2} {
		begin(t, kernelDefault)
		if err := unix.Setrlimit(unix.RLIMIT_SIGPENDING, &unix.Rlimit{Cur: room, Max: usual.Max}); err != nil {
			t.Fatal(err)
		}
		WidenTimerSlack()
		if err := unix.Setrlimit(unix.RLIMIT_SIGPENDING, &usual); err != nil {
			t.Fatal(err)
		}
		wantOnThreads(t, kernelDefault)
	}
}

func TestFailedStartLeavesTheThreadWide(t *testing.T) {
	begin(t, kernelDefault)
	WidenTimerSlack()
	if err := withOriginalSlack(exec.Command("no-such-program").Start); !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("got %v, want the error of the start", err)
	}
	wantOnThreads(t, wide)
}
