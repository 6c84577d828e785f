package restartlock

import "syncagent/internal/holdup"

// User takes locks for the changes of one mirror. None of its methods blocks, and all are safe for concurrent use.
type User interface {
	// AtGate reports whether a change has all locks that it needs. It is called whenever the mirror or its waves may have moved on.
	// Paths are those of the change that waits. None waits once it has been let through, although its commands are yet to come.
	// Due says that the waves would let it through now. Only then are locks to be taken for it.
	AtGate(paths []string, due bool) bool
	// MayRun reports whether a command may start now, and asks for its locks otherwise. It is called again until it may.
	MayRun() bool
	// Wait says why the mirror waits for a lock; zero: it does not.
	Wait() holdup.Reason
	// Skip lets the next run start without the lock, because an operator has said so.
	Skip()
}

// Use is what a mirror does with the lock at one moment. With the zero value it is done with it.
type Use struct {
	Works  bool // files change, or a command runs or has yet to run for the first time
	Fails  bool // the last run of a command has failed, or the probe fails after the time to come up
	Probes bool // the probe has not passed since the last command
	// Overtaken, with Probes, says that a later change has ended the trial before its verdict. That change takes its place under the lock.
	Overtaken bool
	// First, with Works, says that the command for the first files has yet to run. No change goes before it: the application would start
	// with files that no host has passed.
	First bool
}

// IsBusy reports whether more than the probe is left to do.
func (u Use) IsBusy() bool { return u.Works || u.Fails }
