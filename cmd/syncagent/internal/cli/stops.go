package cli

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/internal/progress"
)

// When a host stops a change in its waves, every host behind it reports the same cause. Hosts send that only as text:
//
//	mirror web: held back: web1 stopped it: CAUSE (step 1 of 3, /web/a)
//
// The functions of this file choose how it is shown, and never decide a result. A text that they do not know stays as it is.

// Problem is one thing that is wrong with a host.
type Problem struct{ Host, Text string }

const stoppedIt = " stopped it"

// HeldBack reports whether the problem of a host is that it does not try a change. By is the host that has stopped the change; it is
// empty if the text does not name one.
func HeldBack(text string) (by string, held bool) {
	if rest, hidden := strings.CutPrefix(text, "held back by "); hidden { // for a caller that may not see the cause
		by, _, _ = strings.Cut(rest, ";")
		return by, true
	}
	_, reason, held := strings.Cut(text, ": "+progress.HeldBack)
	by, _, named := strings.Cut(reason, stoppedIt+": ")
	if !named {
		return "", held
	}
	return by, true
}

// CauseOnce shortens the problems of the hosts that are held back to who has stopped the change. The rest of their text joins the
// problem of that host. If that is not listed, or says something else, the first of them keeps it.
func CauseOnce(problems []Problem) {
	said := map[string]bool{}
	for i, p := range problems {
		by, _ := HeldBack(p.Text)
		head, rest, hasCause := strings.Cut(p.Text, by+stoppedIt+": ")
		if by == "" || !hasCause {
			continue
		}
		cause, _, _ := strings.Cut(rest, " (step ")
		own := slices.IndexFunc(problems, func(o Problem) bool {
			_, held := HeldBack(o.Text)
			return o.Host == by && !held && strings.Contains(o.Text, cause)
		})
		if !said[by+rest] {
			said[by+rest] = true
			if own < 0 {
				continue
			}
			problems[own].Text += strings.TrimPrefix(rest, cause)
		}
		problems[i].Text = head + by + stoppedIt
	}
}

// NoteStops says which hosts have stopped changes, and counts the hosts that are held back by each.
func (env *Env) NoteStops(problems []Problem) {
	var stoppers []string
	behind := map[string][]string{}
	for _, p := range problems {
		by, _ := HeldBack(p.Text)
		if by == "" || slices.Contains(behind[by], p.Host) {
			continue
		}
		if behind[by] == nil {
			stoppers = append(stoppers, by)
		}
		behind[by] = append(behind[by], p.Host)
	}
	for _, by := range stoppers {
		env.Note("%s stopped a change, and %s", by, NotTried(len(behind[by])))
	}
}

// NotTried counts the hosts that are held back.
func NotTried(hosts int) string {
	return fmt.Sprintf("%s did not try it", api.Counted(hosts, "other host"))
}
