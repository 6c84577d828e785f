package restartlock

import (
	"fmt"
	"time"

	"syncagent/internal/shell"
)

// Explain says which host blocks a lock, since when, and what ends the wait. It returns nothing for no blocker.
func (b Blocker) Explain(prefix string) string {
	h := b.Host
	since := stamp(h.Since)
	const ifGoneForGood = "if it is gone for good: "
	remove := "syncagent rm -r " + shell.Quote(HostPrefix(prefix, h.Name))
	ifGone := ifGoneForGood + remove
	if h.Denied && h.Doubt != Void && h.Doubt != Marked {
		return fmt.Sprintf("%s lacks the rules for it, and cannot remove its value from %s; give it the rules again, or %s", h.Name, since, ifGone)
	}
	remedy := "if that lasts, `syncagent status` there says why"
	if h.Answer == nil {
		remedy = "it does not answer; " + ifGone
	}
	switch b.Cause {
	case NoCause:
		return ""
	case Rival, Ahead:
		return fmt.Sprintf("%s has asked for it since %s", h.Name, since)
	case Behind:
		return fmt.Sprintf("%s and this host have yet to get each other's value; if that lasts, check their clocks and `syncagent hosts`", h.Name)
	case Silent:
		return fmt.Sprintf("%s has not answered since %s; start it, or %s", h.Name, stamp(h.SilentSince), ifGone)
	case Unproven:
		return fmt.Sprintf("%s has restarted without it, and has not succeeded since %s; %s", h.Name, since, remedy)
	case Holding:
		return fmt.Sprintf("%s has held it since %s; %s", h.Name, since, remedy)
	default:
	}
	switch h.Doubt {
	case Marked:
		return fmt.Sprintf("%s has blocked it since %s; to end that: syncagent rm %s", h.Name, since, shell.Quote(h.Mark))
	case Void: // rm finds only values that are shown
		put := "syncagent put " + shell.Quote(Path(prefix, h.Name)) + " " + shell.Quote(Value{}.String())
		return fmt.Sprintf("the policy voids the value of %s from %s; give it the rules again, or %s", h.Name, since, ifGoneForGood+put+" && "+remove)
	default:
		return fmt.Sprintf("%s has not written its value since that was overwritten at %s; start it, or %s", h.Name, since, ifGone)
	}
}

// Waits begins the reason of everything that waits for a lock.
func Waits(prefix string) string { return "it waits for the restart lock " + prefix }

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
