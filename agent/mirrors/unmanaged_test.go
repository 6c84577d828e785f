package mirrors

import (
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

func TestUnmanagedFileFailsOnlyTheWaitForItsRemoval(t *testing.T) {
	t.Parallel()
	sent := fileState{mirrored: true, Progress: mirror.Progress{Unmanaged: true, Verdict: progress.Verdict{Result: progress.ResultPassed}}}
	f := namedFile{fileState: fileStateOf(sent.message(nil), &state{}, time.Now())}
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
		if got := stageOf(&f, c.q); got.Stage != c.stage || (got.Fault != "") != c.fails {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// It would refuse the whole report.
func TestEarlierAgentIsNotToldOfUnmanagedFiles(t *testing.T) {
	t.Parallel()
	for revision := range uint32(reportRevision + 1) {
		answer := &apiv1.MirrorAnswer{Unmanaged: true, SameText: true}
		status := &apiv1.Mirror{ProbeFails: true}
		forEarlierAgent(&apiv1.ReportMirrorRequest{Mirror: status, Answers: []*apiv1.MirrorAnswer{answer}}, revision, progress.LastTry{})
		if answer.GetUnmanaged() != (revision >= 5) || status.GetProbeFails() != (revision >= 6) || answer.GetSameText() != (revision >= 8) {
			t.Errorf("revision %d: %v, %v", revision, answer, status)
		}
	}
}
