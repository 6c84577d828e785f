package hostlock

import (
	"context"
	"crypto/rand"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// This file answers the users of this host's restart locks. A user is a mirror, or a trial: the test of a new services file, which
// restarts the services that it changes. A request names a lock by its prefix, and the user by a mirror's directory and journal.
// If the host lacks the lock, the ledger notes the wish and wakes the rounds, the goroutine that takes that lock from the other hosts.

const (
	// maxLocks limits the locks that requests can add. A host has at most so many services.
	maxLocks = 200
	// maxUsers limits the users of one lock.
	maxUsers = 2 * maxLocks
	// answerDelay is how long a request for the lock waits for it, before the answer says why the host lacks it.
	answerDelay = time.Second
)

// Serve answers the request of a user, given what the store says about its purpose. It waits up to a second for a lock that is wanted.
func (b *ledger) Serve(ctx context.Context, r *apiv1.LockRequest, purpose Purpose) (*apiv1.LockAnswer, error) {
	prefix, err := record.CleanPrefix(r.GetPrefix())
	doneWithAll := r.GetPrefix() == "" && r.GetNeed() == apiv1.LockRequest_NEED_DONE
	if err != nil || r.GetDir() == "" || (prefix == "/" && !doneWithAll) || record.Reserved(prefix) {
		return nil, api.Errorf(api.CodeBadRequest, "lock: want a prefix and a directory")
	}
	if r.GetNeed() == apiv1.LockRequest_NEED_DONE {
		b.done(prefix, r)
		return &apiv1.LockAnswer{}, nil
	}
	if r.GetTrial() && r.GetNeed() == apiv1.LockRequest_NEED_UNSPECIFIED {
		b.announce(prefix)
		return &apiv1.LockAnswer{}, nil
	}
	for late := time.After(answerDelay); ; {
		answer, changed, err := b.answer(prefix, r, &purpose)
		if err != nil || answer.GetGranted() || r.GetNeed() != apiv1.LockRequest_NEED_WANT {
			return answer, err
		}
		select {
		case <-changed:
		case <-late:
			return answer, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// announce notes that a services file will need a lock. It adds no lock, since the file may never get its turn.
func (b *ledger) announce(prefix string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l := b.byPrefix[prefix]; l != nil {
		l.announced = time.Now()
	}
}

// done removes the sender of a request from the lock with a prefix, or from all locks if the prefix is "/".
func (b *ledger) done(prefix string, r *apiv1.LockRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.byPrefix {
		if l.prefix == prefix || prefix == "/" {
			b.drop(l, func(u *userRecord) bool { return u.sent(r) })
		}
	}
	_ = b.save() // a user that stays in the file says again that it is done after the agent's restart
}

// answer notes what a user needs, and says whether it may run its commands. The channel is closed when the answer may have changed.
//
// NEED_WANT asks for the lock, and NEED_SKIP says that an operator lets the user run without it. A user that skips still gets the lock
// if the host can lend it. Otherwise it becomes forced, until it is done or gets the lock after all. A mirror acts on its own skip
// without a grant. The skip of a trial grants the lock to all users that want it, since the trial waits for their commands.
//
// A user that holds the lock or is forced may have stopped its application (mayBeDown), so it blocks the other hosts.
func (b *ledger) answer(prefix string, r *apiv1.LockRequest, purpose *Purpose) (_ *apiv1.LockAnswer, changed <-chan struct{}, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	l, u, err := b.senderOf(prefix, r)
	if err != nil {
		return nil, nil, err
	}
	u.purpose = purpose
	before := *u
	u.wants = r.GetNeed() == apiv1.LockRequest_NEED_WANT
	skips := r.GetNeed() == apiv1.LockRequest_NEED_SKIP
	u.skipsForAll = u.skipsForAll || (skips && u.trial)
	// A host that has the lock does not lend it before its first round, without the policy's permission, or while it leaves the network.
	canLend := l.held && l.state == lockReady && b.leaving == 0
	trialSkips := l.anyUser(func(u *userRecord) bool { return u.skipsForAll })
	keptOut := canLend && u.wants && !u.mayBeDown() && !trialSkips && l.keepsOut(u)
	switch {
	case keptOut:
	case canLend && (u.wants || skips || u.isForced()):
		u.apply(lockLent)
	case skips, trialSkips && u.wants:
		u.apply(lockSkipped)
	}
	granted := (canLend && u.holds()) || (trialSkips && u.mayBeDown())
	if granted && u.grant == "" {
		u.grant = rand.Text() // a new name makes the mirror run its check again
	}
	if *u != before {
		b.unsaved = b.unsaved || u.saved() != before.saved()
		l.wake.Notify()
	}
	u.fails, u.seen = r.GetFails(), time.Now()
	u.hasFailed = u.mayBeDown() && (u.hasFailed || u.fails)
	answer := &apiv1.LockAnswer{Granted: granted, Grant: u.grant}
	if !granted {
		answer.Reason, answer.Blocked = reasons.Message(l.why), l.blockedByOther
	}
	if keptOut {
		const cause = "another mirror of this host has it until its commands and its probe have ended"
		answer.Reason = reasons.Message(restartlock.Hindered(prefix, cause, ""))
	}
	err = b.save()
	if err != nil && !before.mayBeDown() { // the file lacks this user, so a crash would give the lock back while its command runs
		u.apply(saveFailed)
		answer = &apiv1.LockAnswer{Reason: reasons.Message(restartlock.Hindered(prefix, "it cannot record the lock", err.Error()))}
	}
	return answer, b.changed, nil
}

// senderOf returns the lock that a request names and the user that has sent it, and adds them if they are new. The caller has locked mu.
func (b *ledger) senderOf(prefix string, r *apiv1.LockRequest) (*lock, *userRecord, error) {
	tooMany := &api.Error{Code: api.CodePrecondition, Message: "too many restart locks, or too many users of one"}
	if b.byPrefix[prefix] == nil && len(b.byPrefix) >= maxLocks {
		return nil, nil, tooMany
	}
	l := b.lockAt(prefix)
	for _, u := range l.users {
		if u.sent(r) {
			u.journal = max(u.journal, r.GetJournal()) // one of them is empty, or both are the same
			return l, u, nil
		}
	}
	if len(l.users) >= maxUsers {
		return nil, nil, tooMany
	}
	u := &userRecord{dir: r.GetDir(), journal: r.GetJournal(), trial: r.GetTrial()}
	l.users = append(l.users, u)
	return l, u, nil
}

// sent reports whether a request comes from this user. A trial has the directory of a mirror, but is a user of its own.
func (u *userRecord) sent(r *apiv1.LockRequest) bool {
	return u.trial == r.GetTrial() && u.is(r.GetDir(), r.GetJournal())
}
