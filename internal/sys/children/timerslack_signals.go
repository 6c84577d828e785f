package children

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// trialSignal is a real-time signal that Go catches and drops.
const trialSignal = 40

// canSignalAllThreads reports whether the kernel has room for a real-time signal to each thread. Go makes a system call on all threads by
// such signals, and waits without end for one that was refused. They count against a quota of the user (ulimit -i), which other
// processes may have used up. So it queues twice as many on one thread, and then lets them go.
func canSignalAllThreads() bool {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var trial, before unix.Sigset_t
	const wordBits = 8 * unsafe.Sizeof(trial.Val[0])
	trial.Val[(trialSignal-1)/wordBits] = 1 << ((trialSignal - 1) % wordBits)
	if unix.PthreadSigmask(unix.SIG_BLOCK, &trial, &before) != nil {
		return false
	}
	defer func() { // both calls are as valid as the first
		_ = unix.PthreadSigmask(unix.SIG_UNBLOCK, &trial, nil) // also if the process has inherited it as blocked
		_ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil)
	}()
	threads, _ := runtime.ThreadCreateProfile(nil)
	for range 2 * threads {
		if unix.Tgkill(unix.Getpid(), unix.Gettid(), trialSignal) != nil {
			return false
		}
	}
	return true
}
