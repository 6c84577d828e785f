package restartlock

import (
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/text/shell"
)

// This file makes the reasons of a wait for a lock. Their causes name no path, since a reader that may not read the lock gets those, too.

// Explain says which host blocks a lock, since when, and what ends the wait. It returns no reason for no blocker.
func (b Blocker) Explain(prefix string) holdup.Reason {
	if b.Cause == NoCause {
		return holdup.Reason{}
	}
	cause, remedy := b.causeAndRemedy(prefix)
	return holdup.Reason{Kind: holdup.LockBlocked, Host: b.Host.Name, Lock: prefix, Cause: cause, Remedy: remedy}
}

func (b Blocker) causeAndRemedy(prefix string) (cause, remedy string) {
	h := b.Host
	since := stamp(h.Since)
	const ifGoneForGood = "if it is gone for good: "
	remove := "syncagent rm -r " + shell.Quote(HostPrefix(prefix, h.Name))
	ifGone := ifGoneForGood + remove
	if h.Denied && h.Doubt != Void && h.Doubt != Marked {
		return "it lacks the rules for the lock, and cannot remove its value from " + since, "give it the rules again, or " + ifGone
	}
	remedy = "if that lasts, `syncagent status` there says why"
	if h.Answer == nil {
		remedy = "it does not answer; " + ifGone
	}
	switch b.Cause {
	case Rival, Ahead:
		return "it has asked for it since " + since, ""
	case Behind:
		return "it and this host have yet to get each other's value", "if that lasts, check their clocks and `syncagent hosts`"
	case Silent:
		return "it has not answered since " + stamp(h.SilentSince), "start it, or " + ifGone
	case Unproven:
		return "it has restarted without the lock, and has not succeeded since " + since, remedy
	case Holding:
		return "it has held it since " + since, remedy
	default:
	}
	switch h.Doubt {
	case Marked:
		return "it has been marked as down since " + since, "to end that: syncagent rm " + shell.Quote(h.Mark)
	case Void: // rm finds only values that are shown
		put := "syncagent put " + shell.Quote(Path(prefix, h.Name)) + " " + shell.Quote(Value{}.String())
		return "the policy voids its value from " + since, "give it the rules again, or " + ifGoneForGood + put + " && " + remove
	default:
		return "it has not written its value since that was overwritten at " + since, "start it, or " + ifGone
	}
}

// Hindered is the reason of a wait whose cause lies on this host. The cause must name no path. The detail may, and may be empty.
func Hindered(prefix, cause, detail string) holdup.Reason {
	return holdup.Reason{Kind: holdup.LockHindered, Lock: prefix, Cause: cause, Remedy: detail}
}

// Asking is the reason of a wait while nothing is known to stand in the way.
func Asking(prefix string) holdup.Reason {
	return holdup.Reason{Kind: holdup.LockAsking, Lock: prefix, Cause: "the other hosts have yet to answer"}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
