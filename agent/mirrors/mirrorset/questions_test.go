package mirrorset

import (
	"slices"
	"strings"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/test/testkit"
)

func TestG10_QuestionWithTooManyPathsGetsNoAnswer(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts = w.hosts[:2]
		asker, h := w.hosts[0].key, w.hosts[1]
		w.boot(h)
		set := h.running()
		for _, n := range []int{state.MaxPaths, state.MaxPaths + 1} {
			paths := slices.Repeat([]string{"/other"}, n)
			for name, answered := range map[string]bool{
				"activity": set.AnswerActivity(asker, &apiv1.ActivityQuestion{Paths: paths}) != nil,
				"uses":     set.AnswerUses(asker, &apiv1.UsesQuestion{Paths: paths}) != nil,
			} {
				if answered != (n == state.MaxPaths) {
					w.t.Errorf("%s with %d paths: answered is %t", name, n, answered)
				}
			}
		}
	}, hostKind{})
}

// A service words its own reasons, and an answer that does not fit into a frame would be lost with the activity in it.
func TestG10_ReasonOfAServiceLeavesItsHostAsAShortLine(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts = w.hosts[:2]
		asker, h := w.hosts[0].key, w.hosts[1]
		w.boot(h)
		set, r := h.running(), report("/srv/files", "pull")
		r.Revision = state.ReportRevision
		r.Mirror.LockWait = strings.Repeat("error\n", maxLockText)
		r.Mirror.LockReason = &apiv1.Reason{Kind: string(holdup.LockCheckFails), Cause: r.GetMirror().GetLockWait()}
		if _, err := set.Report(w.t.Context(), r); err != nil {
			w.t.Fatal(err)
		}
		cause := set.AnswerActivity(asker, &apiv1.ActivityQuestion{Paths: []string{"/p/a"}}).GetReason().GetCause()
		if !strings.HasPrefix(cause, "error error") || len(cause) > maxLockText {
			w.t.Errorf("the cause has %d bytes, and begins with %.20q", len(cause), cause)
		}
	}, hostKind{})
}
