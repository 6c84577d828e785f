package cli

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/internal/progress"
)

// This file shows a stopped change once, instead of once for each host. When a host stops a change in its waves, every host behind it
// reports the same cause:
//
//	mirror web: held back: web1 stopped it: CAUSE (step 1 of 3, /web/a)
//
// These functions only choose what is shown, and never decide a result. A text that they do not know stays as it is.

// Problem is one thing that is wrong with a host.
type Problem struct {
	Host string // Host is the name of the host that reports the problem.
	Text string // Text describes the problem in the words of that host.
}

// HeldBack reports whether the problem of a host is that it does not try a change. By is the host that has stopped the change; it is
// empty if the text does not name one.
func HeldBack(text string) (by string, held bool) {
	wait, held := progress.ParseHeldBack(text)
	if wait.Kind != progress.WaitStopped {
		return "", held
	}
	return wait.Host, true
}

// CauseOnce shortens the problems of the hosts that are held back to "mirror web: held back: web1 stopped it". The step and the path
// move to the problem of web1. If web1 is not listed, or reports another cause, the first host that is held back keeps its text.
func CauseOnce(problems []Problem) {
	shown := map[string]bool{}
	for i, p := range problems {
		wait, _ := progress.ParseHeldBack(p.Text)
		head, detail, hasCause := strings.Cut(p.Text, wait.Brief()) // Brief is "web1 stopped it: CAUSE"
		if wait.Kind != progress.WaitStopped || wait.Host == "" || !hasCause {
			continue
		}
		if sentence := wait.Brief() + detail; !shown[sentence] {
			shown[sentence] = true
			stopper := slices.IndexFunc(problems, func(other Problem) bool { return other.explains(wait) })
			if stopper < 0 {
				continue
			}
			problems[stopper].Text += detail
		}
		problems[i].Text = head + wait.Headline()
	}
}

// explains reports whether this is the problem of the host that has stopped a change, and says all that the wait says about the cause.
// It never does if the wait also counts hosts that the change may have taken down (Lost).
func (p Problem) explains(wait progress.Wait) bool {
	_, held := HeldBack(p.Text)
	return p.Host == wait.Host && !held && wait.Lost == 0 && strings.Contains(p.Text, wait.Cause)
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
