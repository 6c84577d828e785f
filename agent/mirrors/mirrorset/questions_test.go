package mirrorset

import (
	"slices"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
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
