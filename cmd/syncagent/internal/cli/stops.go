package cli

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/internal/holdup"
)

// This file shows a stopped change once, instead of once for each host. When a host stops a change in its waves, every host behind it
// reports the same cause:
//
//	mirror web: held back: web1 stopped it: CAUSE (wave 1 of 3, /web/a)
//
// These functions only choose what is shown, and never decide a result.

// Problem is one thing that is wrong with a host.
type Problem struct {
	Host string // Host is the name of the host that reports the problem.
	Text string // Text describes the problem.

	Reason holdup.Reason // Reason has the fields of a part of Text. It may be zero.
}

// CauseOnce shortens the problems of the hosts that are held back to "mirror web: held back: web1 stopped it". The wave and the path
// move to the problem of web1. If web1 is not listed, or reports another cause, the first host that is held back keeps its text.
func CauseOnce(problems []Problem) {
	shown := map[string]bool{}
	for i, p := range problems {
		stop := p.Reason
		head, tail, found := strings.Cut(p.Text, stop.String())
		if stop.StoppedBy() == "" || stop.Withheld || !found {
			continue
		}
		ofAnyMirror := stop
		ofAnyMirror.Mirror = ""
		if sentence := ofAnyMirror.String() + tail; !shown[sentence] {
			shown[sentence] = true
			stopper := slices.IndexFunc(problems, func(other Problem) bool { return other.explains(stop) })
			if stopper < 0 {
				continue
			}
			problems[stopper].Text += stop.Where() + tail
		}
		problems[i].Text = head + stop.Headline()
	}
}

// explains reports whether this is the problem of the host that has stopped a change, and says all that the stop says about the cause.
// It never does if the stop also counts hosts that the change may have taken down (Lost).
func (p Problem) explains(stop holdup.Reason) bool {
	return p.Host == stop.Host && !p.Reason.Held && stop.Lost == 0 && strings.Contains(p.Text, stop.Cause)
}

// NoteStops says which hosts have stopped changes, and counts the hosts that are held back by each.
func (env *Env) NoteStops(problems []Problem) {
	var stoppers []string
	behind := map[string][]string{}
	for _, p := range problems {
		by := p.Reason.StoppedBy()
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
