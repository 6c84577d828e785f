// Package holdup has the reasons why a host is not done with a change. They travel as fields, and code decides only by those.
// reason_words.go turns them into sentences, which may be reworded freely. To trace a line of `syncagent status`, find its words there,
// and its kind in this file: each kind names the function that decides it. Gate, waveNetwork and decision are in
// agent/mirrors/internal/gates.
//
// The package does no I/O. It imports none of ours, because the Go client links it.
package holdup

// ReasonKind is the code of a Reason. Hosts send these words, and JSON shows them, so they are stable. An unknown one is passed on.
type ReasonKind string

// The reasons why a change waits for its turn. A mirror with waves takes a change in steps: first a canary tries it, and more hosts follow
// once that has stayed healthy.
const (
	// WaitOther has only a Cause, or nothing if that is withheld. The callers of Stepper.holdFill in sync/mirror/internal/step decide most.
	WaitOther ReasonKind = "waiting"
	// WaitJustCome is the reason of every change until the other hosts have been asked about it. Turn.judge in sync/wave keeps it for the
	// first second, and Turn.withoutNews while another host is to decide for this one.
	WaitJustCome ReasonKind = "new"

	// tally.verdict in sync/wave decides these five.

	// WaitTrying says that the commands of Host have not ended.
	WaitTrying ReasonKind = "testing"
	// WaitSoaking says that Host is healthy, but not yet for as long as the setting `hold` demands.
	WaitSoaking ReasonKind = "soaking"
	// WaitAbsent says that Host may have the change, and does not answer.
	WaitAbsent ReasonKind = "unreachable"
	// WaitNext says that Host comes earlier in the order. It may have begun: a host does not say so while one of its mirrors waits for a lock.
	WaitNext ReasonKind = "queued"
	// WaitOthers says that the step is full, and that there is no host to name.
	WaitOthers ReasonKind = "wave-full"

	// WaitStopped says that Host has refused the change, for Cause. Decided by tally.verdict in sync/wave, or with Lost by tally.tooManyLost.
	WaitStopped ReasonKind = "stopped"
	// WaitLost says that the change may have taken down Host, and too many others. Decided by tally.tooManyLost in sync/wave.
	WaitLost ReasonKind = "hosts-lost"
	// WaitStoppedAside stands for WaitStopped or WaitLost of a value with a TTL that is tried on its own. Decided by Mirror.withAside in
	// sync/mirror.
	WaitStoppedAside ReasonKind = "value-stopped"

	// WaitStarting lasts until the first sync with a member, or until none has been connected for five seconds. Decided by
	// waveNetwork.cannotAsk.
	WaitStarting ReasonKind = "starting"
	// WaitPaused lasts from `peers pause` to `peers resume`. Decided by waveNetwork.cannotAsk.
	WaitPaused ReasonKind = "peers-paused"
	// WaitInterrupted says that this host was paused or stopped while it asked the others. Decided by Gate.look.
	WaitInterrupted ReasonKind = "interrupted"
	// WaitOtherMirror says that another mirror of this host waits with a part of the write. Decided by Gate.withOtherGates.
	WaitOtherMirror ReasonKind = "other-mirror"
	// WaitOtherMirrorFailed says that such a mirror has refused its part. Decided by Gate.noteClaims.
	WaitOtherMirrorFailed ReasonKind = "other-mirror-failed"
	// WaitOtherMirrorDown says that such a mirror had stopped its part, and no longer runs. Decided by the claims of the gates.
	WaitOtherMirrorDown ReasonKind = "other-mirror-down"
	// WaitLock says that the waves have let the change through. Decided by decision.withLock and lockGate.decision. The status replaces it with
	// the lock's own reason.
	WaitLock ReasonKind = "lock"
	// WaitRollout says that a rollout has replaced a part of the change. Decided by Stepper.Held in sync/mirror/internal/step.
	WaitRollout ReasonKind = "rollout"
)

// The reasons of a wait that are not about a turn in the waves.
const (
	// LockBlocked says that Host keeps this one from Lock. Decided by Decide in internal/restartlock.
	LockBlocked ReasonKind = "lock-blocked"
	// LockHindered says that a problem on this host keeps it from Lock.
	LockHindered ReasonKind = "lock-unavailable"
	// LockAsking says that nothing is known to stand in the way of Lock.
	LockAsking ReasonKind = "lock-requested"
	// LockCheckFails says that a command waits without its lock, because the check fails with the files in place.
	LockCheckFails ReasonKind = "lock-check-failed"
	// ServiceAwaited says that the service of a mirror does not run, but may still come. Decided by service.mayStillReport.
	ServiceAwaited ReasonKind = "service-starting"
	// ServiceInTrial says that the service is stopped while a new services file is tried.
	ServiceInTrial ReasonKind = "service-trial"
)

// The reasons why waiting does not help.
const (
	// Failed is any fault that has no kind of its own. Cause describes it.
	Failed ReasonKind = "failed"
	// Paused says that the mirror is switched off by its settings.
	Paused ReasonKind = "paused"
	// ServiceStopped says that the service of the mirror does not run, and is not expected back.
	ServiceStopped ReasonKind = "service-stopped"
	// Unreadable says that the policy of the host does not let it read all paths that it was asked about.
	Unreadable ReasonKind = "unreadable"
	// NoAnswer says that the host could not be asked, for Cause.
	NoAnswer ReasonKind = "no-answer"
)

// FormerMember stands for the name of a host that has left the policy.
const FormerMember = "a host that is no longer a member"

// Reason says why a host is not done with a change. The zero value is none. Its JSON is part of the protocol between agents.
type Reason struct {
	Kind ReasonKind `json:"kind"`
	// Held says that the mirror does not try the change, and that waiting alone changes nothing. The mirror itself has not failed.
	Held bool `json:"held,omitzero"`
	// Mirror names the mirror. It is empty where the reason is shown beside that name.
	Mirror string `json:"mirror,omitzero"`
	// Host names the host that the change waits for, or that has stopped it. It is empty if the reason is about no other host, and in
	// package wave, which does not know the names of hosts.
	Host string `json:"host,omitzero"`
	// Cause is text for people, such as why Host has refused the change. It never has the output of a command.
	Cause string `json:"cause,omitzero"`
	// Lost counts the hosts that the change may have taken down. It is 0 unless they are too many for another host to try.
	Lost int `json:"lost,omitzero"`

	// Step is the step of the waves that the change is in, from 1 to Steps; 0: not known.
	Step  int `json:"step,omitzero"`
	Steps int `json:"steps,omitzero"`
	// Path is the path that has failed, or else the last one of the change. Paths counts those of the change.
	Path  string `json:"path,omitzero"`
	Paths int    `json:"paths,omitzero"`

	// Lock is the prefix of a restart lock. Remedy is text that says how to end the wait for it, and may name paths below it.
	Lock   string `json:"lock,omitzero"`
	Remedy string `json:"remedy,omitzero"`

	// Withheld says that fields are left out, because the reader may not know them.
	Withheld bool `json:"withheld,omitzero"`
}

// Fault returns the reason for a failure that is described by a text, and none for an empty text.
func Fault(cause string) Reason {
	if cause == "" {
		return Reason{}
	}
	return Reason{Kind: Failed, Cause: cause}
}

// IsZero reports whether there is no reason.
func (r Reason) IsZero() bool { return r.Kind == "" }

// HeldBack returns the reason as the fault of a mirror that does not try the change.
func (r Reason) HeldBack() Reason {
	r.Held = !r.IsZero()
	return r
}

// StoppedBy returns the host that has stopped the change which a mirror holds back; empty if none is known.
func (r Reason) StoppedBy() string {
	if r.Held && r.Kind == WaitStopped {
		return r.Host
	}
	return ""
}

// SwitchedOff reports whether the mirror is paused, or its service is stopped. Such a mirror has judged no change.
func (r Reason) SwitchedOff() bool { return r.Kind == Paused || r.Kind == ServiceStopped }

// AwaitsTurn reports whether the reason of a wait is about a turn in the waves, and not about a lock or a service.
func (r Reason) AwaitsTurn() bool {
	switch r.Kind {
	case "", LockBlocked, LockHindered, LockAsking, LockCheckFails, ServiceAwaited, ServiceInTrial:
		return false
	}
	return true
}

// Brief returns the reason without the step and the path, for a reader that may not read all paths of the mirror.
func (r Reason) Brief() Reason {
	r.Step, r.Steps, r.Path, r.Paths = 0, 0, "", 0
	return r
}

// Narrow returns the reason for a reader that may not be allowed to read the prefix of its lock. Such a reader learns the host and the cause.
func (r Reason) Narrow(mayRead func(prefix string) bool) Reason {
	if r.Lock == "" || mayRead(r.Lock) {
		return r
	}
	return Reason{Kind: r.Kind, Host: r.Host, Cause: r.Cause, Withheld: true}
}

// Cleaned returns a reason that another process has sent, with each of its texts passed through clean.
func (r Reason) Cleaned(clean func(string) string) Reason {
	r.Kind = ReasonKind(clean(string(r.Kind)))
	if r.IsZero() {
		return Reason{}
	}
	for _, text := range []*string{&r.Mirror, &r.Host, &r.Cause, &r.Path, &r.Lock, &r.Remedy} {
		*text = clean(*text)
	}
	return r
}
