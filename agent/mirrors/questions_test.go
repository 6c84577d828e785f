package mirrors

import (
	"slices"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/test/testkit"
)

func TestG10_QuestionWithTooManyPathsGetsNoAnswer(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts = w.hosts[:2]
		asker, h := w.hosts[0].key, w.hosts[1]
		w.boot(h)
		set, steps := h.running(), []string{"1", "all"}
		for _, n := range []int{wavesPaths, wavesPaths + 1} {
			paths := slices.Repeat([]string{"/other"}, n)
			values := slices.Repeat([]*apiv1.WaitingValue{{Path: "/other", Version: at(20).String()}}, n)
			_, changeErr := set.answerChange(asker, &apiv1.ChangeQuestion{Waves: steps, Change: values})
			_, writesErr := set.answerOwn(asker, &apiv1.WritesQuestion{Waves: steps, Writes: values})
			_, prefixesErr := set.answerOwn(asker, &apiv1.WritesQuestion{Waves: steps, Writes: values[:1], Prefixes: paths})
			fills := func(q *apiv1.FillQuestion) bool {
				return set.AnswerFill(asker, q).GetKind() != apiv1.FillAnswer_KIND_CANNOT_SAY
			}
			for name, answered := range map[string]bool{
				"change":             changeErr == nil,
				"writes":             writesErr == nil,
				"prefixes of writes": prefixesErr == nil,
				"fill":               fills(&apiv1.FillQuestion{Prefixes: paths}),
				"uses of a fill":     fills(&apiv1.FillQuestion{Prefixes: paths[:1], UsesOf: paths}),
				"activity":           set.AnswerActivity(asker, &apiv1.ActivityQuestion{Paths: paths}) != nil,
				"uses":               set.AnswerUses(asker, &apiv1.UsesQuestion{Paths: paths}) != nil,
				"refusal":            set.NoteRefusal(asker, &apiv1.RefusalNotice{Change: values, Ended: true}) == nil,
			} {
				if answered != (n == wavesPaths) {
					w.t.Errorf("%s with %d paths: answered is %t", name, n, answered)
				}
			}
		}
		if _, err := set.answerOwn(asker, &apiv1.WritesQuestion{Waves: steps}); err == nil {
			w.t.Error("a question about no writes is answered")
		}
	}, hostKind{})
}
