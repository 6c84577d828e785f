package hostlock

import (
	"cmp"
	"sync"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/pause"
)

// This file tells one mirror whether its restart lock lets it change files and run commands. Nothing here blocks: the methods note what
// the mirror needs, and User.Run passes that on to the agent.

// User gets the restart lock of its host for one mirror, and gives it back. It runs in the process of that mirror, implements
// restartlock.User, and is safe for concurrent use. The agent records who has the lock, so nothing here has to outlast the process.
//
// The mirror has a permission if the agent has granted it the lock, or if an operator has said to skip the lock. A permission serves one
// change, with its rollback. The next change waits until the lock was given back, so that other hosts get their turn. Only the repair of
// a failed change does not wait, since the lock cannot be given back before it. A change that has overtaken a probe may be such a repair.
// The command for a mirror's first files counts as a change, and comes before any other.
type User struct {
	// prefix names the lock.
	prefix string
	// runsCommand reports whether a change of some paths runs a command. Other changes need no lock.
	runsCommand func(paths []string) bool
	// wake has Run look at the mirror at once.
	wake pause.Signal

	// mu guards the fields below.
	mu sync.Mutex
	// skip says whether an operator's skip is in force, and whether the agent has heard of it. It changes only by skipTransitions.
	skip skipState
	// skippedAt is when an operator last said to skip the lock.
	skippedAt time.Time

	// The next seven flags are independent of each other and of skip, so they are not one state. The agent decides granted, the mirror's
	// commands decide used, fails, overtaken, first and commandWaits, and its waves decide changeDue.

	// granted says that the agent's last answer has granted the lock, and that the mirror has not given it back since.
	granted bool
	// used says that a command has started since the mirror last gave the lock back, got a skip, or let a change through.
	used bool
	// fails says that the mirror's last command or probe had failed when Run last looked.
	fails bool
	// overtaken and first are those of restartlock.Use, as of that look.
	overtaken, first bool
	// commandWaits says that the last call of MayRun was refused.
	commandWaits bool
	// changeDue says that a change needs the lock, and that its waves would let it through.
	changeDue bool

	// grant is the name of the agent's grant. It counts only with granted.
	grant string
	// why is the agent's reason for not granting the lock, or the reason why the agent cannot be asked. It may be zero.
	why holdup.Reason
	// starts counts the calls that may start a change or a command. Run gives nothing back if it grows while Run looks at the mirror.
	starts uint64
	// changed is closed and replaced when the answer of AtGate may have changed.
	changed chan struct{}
}

// NewUser returns the user of the lock with a clean prefix. The function reports whether a change of some paths runs a command.
func NewUser(prefix string, runsCommand func(paths []string) bool) *User {
	return &User{prefix: prefix, runsCommand: runsCommand, wake: pause.NewSignal(), changed: make(chan struct{})}
}

// Prefix returns the prefix of the lock.
func (u *User) Prefix() string { return u.prefix }

// isPermitted reports whether a command may start. The caller has locked mu.
func (u *User) isPermitted() bool { return u.granted || u.skip.inForce() }

// mayChange reports whether a change may go through: as the first under a permission, or as a repair. The caller has locked mu.
func (u *User) mayChange() bool {
	repairs := u.granted && (u.fails || u.overtaken)
	isNext := (u.granted && !u.first) || u.skip.inForce()
	return repairs || (isNext && !u.used)
}

// MayRun reports whether a command may start now, and asks for the lock otherwise.
func (u *User) MayRun() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	ok := u.isPermitted()
	if !ok && !u.commandWaits {
		u.wake.Notify()
	}
	u.starts++
	u.commandWaits = !ok
	u.used = u.used || ok
	return ok
}

// AtGate reports whether the change of some paths may go through, as far as the lock is concerned. Due says that its waves would let it
// through now. Only then does the user ask for the lock.
func (u *User) AtGate(paths []string, due bool) bool {
	needsLock := len(paths) > 0 && u.runsCommand(paths)
	due = due && needsLock
	u.mu.Lock()
	defer u.mu.Unlock()
	if due != u.changeDue {
		u.wake.Notify()
	}
	u.changeDue = due
	if due && u.mayChange() { // the caller lets the change through
		u.starts++
		u.used = false
	}
	return !needsLock || u.mayChange()
}

// Skip lets the next change or command start without the lock, because an operator has run `syncagent mirror confirm`.
func (u *User) Skip() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.skip = skipTransitions.after(u.skip, operatorConfirmed)
	u.skippedAt = time.Now()
	u.used = false
	u.wake.Notify()
	u.notify()
}

// Grant returns a name for the present permission, or an empty string without one. The mirror records under which name its check has
// passed, and runs the check again under another. A skip counts as a grant of its own.
func (u *User) Grant() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case u.skip.inForce():
		return "skip " + u.skippedAt.Format(time.RFC3339Nano)
	case u.granted:
		return u.grant
	}
	return ""
}

// Wait says why a command or a change of the mirror waits for the lock. It is zero if none does.
func (u *User) Wait() holdup.Reason {
	u.mu.Lock()
	defer u.mu.Unlock()
	if (u.commandWaits && !u.isPermitted()) || (u.changeDue && !u.mayChange()) {
		return cmp.Or(u.why, restartlock.Asking(u.prefix))
	}
	return holdup.Reason{}
}

// IsRefused reports whether the mirror waits for the lock, and the agent has said why it cannot have it.
func (u *User) IsRefused() bool {
	why := u.Wait()
	return !why.IsZero() && why.Kind != holdup.LockAsking
}

// Changes returns a channel that is closed when the answer of AtGate may have changed. For a nil User, it returns nil.
func (u *User) Changes() <-chan struct{} {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.changed
}

// notify closes the channel that Changes has returned. The caller has locked mu.
func (u *User) notify() {
	close(u.changed)
	u.changed = make(chan struct{})
}
