package restartlock

import (
	"fmt"
	"strings"
	"time"

	"syncagent/internal/text/shell"
)

// The reason of a wait travels between hosts as text, which always has this form:
//
//	WHO ... the restart lock PREFIX: CAUSE; REMEDY
//
// It begins with the host, since a progress line may be cut. Only the prefix and the remedy name paths, so Narrow can take them out.

const lockWords = "the restart lock "

// Explain says which host blocks a lock, since when, and what ends the wait. It returns nothing for no blocker.
func (b Blocker) Explain(prefix string) string {
	if b.Cause == NoCause {
		return ""
	}
	return b.Host.Name + " blocks " + lockWords + prefix + ": " + b.causeAndRemedy(prefix)
}

func (b Blocker) causeAndRemedy(prefix string) string {
	h := b.Host
	since := stamp(h.Since)
	const ifGoneForGood = "if it is gone for good: "
	remove := "syncagent rm -r " + shell.Quote(HostPrefix(prefix, h.Name))
	ifGone := ifGoneForGood + remove
	if h.Denied && h.Doubt != Void && h.Doubt != Marked {
		return fmt.Sprintf("it lacks the rules for the lock, and cannot remove its value from %s; give it the rules again, or %s", since, ifGone)
	}
	remedy := "if that lasts, `syncagent status` there says why"
	if h.Answer == nil {
		remedy = "it does not answer; " + ifGone
	}
	switch b.Cause {
	case Rival, Ahead:
		return "it has asked for it since " + since
	case Behind:
		return "it and this host have yet to get each other's value; if that lasts, check their clocks and `syncagent hosts`"
	case Silent:
		return fmt.Sprintf("it has not answered since %s; start it, or %s", stamp(h.SilentSince), ifGone)
	case Unproven:
		return fmt.Sprintf("it has restarted without the lock, and has not succeeded since %s; %s", since, remedy)
	case Holding:
		return fmt.Sprintf("it has held it since %s; %s", since, remedy)
	default:
	}
	switch h.Doubt {
	case Marked:
		return fmt.Sprintf("it has been marked as down since %s; to end that: syncagent rm %s", since, shell.Quote(h.Mark))
	case Void: // rm finds only values that are shown
		put := "syncagent put " + shell.Quote(Path(prefix, h.Name)) + " " + shell.Quote(Value{}.String())
		return fmt.Sprintf("the policy voids its value from %s; give it the rules again, or %s", since, ifGoneForGood+put+" && "+remove)
	default:
		return fmt.Sprintf("it has not written its value since that was overwritten at %s; start it, or %s", since, ifGone)
	}
}

// Hindered is the reason of a wait whose cause lies on this host. The cause must name no path. The detail may, and may be empty.
func Hindered(prefix, cause, detail string) string {
	return strings.TrimSuffix("this host cannot take "+lockWords+prefix+": "+cause+"; "+detail, "; ")
}

// Asking is the reason of a wait while nothing is known to stand in the way.
func Asking(prefix string) string {
	return "this host asks for " + lockWords + prefix + ": the other hosts have yet to answer"
}

// Narrow returns a text that may end in the reason of a wait, for somebody who may not be allowed to read the lock's prefix. Such a reader
// learns the host and the cause.
func Narrow(text string, mayRead func(prefix string) bool) string {
	who, rest, named := strings.Cut(text, lockWords+"/")
	prefix, rest, whole := strings.Cut(rest, ": ")
	if !named || (whole && mayRead("/"+prefix)) {
		return text
	}
	cause, _, _ := strings.Cut(rest, "; ")
	return strings.TrimSuffix(who+"a restart lock: "+cause, ": ") + "; `syncagent status` on the waiting host shows more"
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
