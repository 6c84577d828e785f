package gates

import (
	"slices"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

func TestG10_GatesAnswerNoQuestionWithTooManyPaths(t *testing.T) {
	t.Parallel()
	o := Options{Store: mirrortest.ShownBy(mirrortest.LoneStore(t)), Log: quiet(), Mirrors: func() []Mirror { return nil }, AskFiles: func([]progress.PathVersion) {}}
	h, asker, steps := New(o, ""), record.KeyOf(mirrortest.Key("alone")), []string{"1", "all"}
	for _, n := range []int{state.MaxPaths, state.MaxPaths + 1} {
		paths := slices.Repeat([]string{"/other"}, n)
		values := slices.Repeat([]*apiv1.WaitingValue{{Path: "/other", Version: at(20).String()}}, n)
		_, changeErr := h.answerChange(asker, &apiv1.ChangeQuestion{Waves: steps, Change: values})
		_, writesErr := h.answerOwn(asker, &apiv1.WritesQuestion{Waves: steps, Writes: values})
		_, prefixesErr := h.answerOwn(asker, &apiv1.WritesQuestion{Waves: steps, Writes: values[:1], Prefixes: paths})
		fills := func(q *apiv1.FillQuestion) bool {
			return h.AnswerFill(asker, q).GetKind() != apiv1.FillAnswer_KIND_CANNOT_SAY
		}
		for name, answered := range map[string]bool{
			"change":             changeErr == nil,
			"writes":             writesErr == nil,
			"prefixes of writes": prefixesErr == nil,
			"fill":               fills(&apiv1.FillQuestion{Prefixes: paths}),
			"uses of a fill":     fills(&apiv1.FillQuestion{Prefixes: paths[:1], UsesOf: paths}),
			"refusal":            h.NoteRefusal(asker, &apiv1.RefusalNotice{Change: values, Ended: true}) == nil,
		} {
			if answered != (n == state.MaxPaths) {
				t.Errorf("%s with %d paths: answered is %t", name, n, answered)
			}
		}
	}
	if _, err := h.answerOwn(asker, &apiv1.WritesQuestion{Waves: steps}); err == nil {
		t.Error("a question about no writes is answered")
	}
}
