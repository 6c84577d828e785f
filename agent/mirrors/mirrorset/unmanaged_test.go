package mirrorset

import (
	"testing"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
)

func TestUnmanagedFileFailsOnlyTheWaitForItsRemoval(t *testing.T) {
	t.Parallel()
	sent := state.File{Mirrored: true, Unmanaged: true, Verdict: progress.Verdict{Result: progress.ResultPassed}}
	f := namedFile{File: state.FileOf(sent.Message(nil), &state.Mirror{}, time.Now())}
	for name, c := range map[string]struct {
		q     question
		stage progress.Stage
		fails bool
	}{
		"a delete":           {question{}, progress.StageNone, true},
		"a value on its way": {question{visible: true}, progress.StageNone, false},
		"a rollout":          {question{rollouts: true}, progress.StageTriggered, false},
	} {
		c.q.Version, c.q.shown = at(2), at(2)
		if got := stageOf(&f, c.q); got.Stage != c.stage || (!got.Fault.IsZero()) != c.fails {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
