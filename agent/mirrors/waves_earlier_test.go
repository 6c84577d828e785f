package mirrors

import (
	"testing"

	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/wave"
)

// TestAnswersOfOtherHosts holds which answers to the question of `put --wait` count as what. Hosts of earlier releases give them.
func TestAnswersOfOtherHosts(t *testing.T) {
	t.Parallel()
	asked := []progress.PathVersion{{Path: "/a", Version: record.Version{HLC: 2}}, {Path: "/b", Version: record.Version{HLC: 1}}}
	at := func(stage progress.Stage) progress.Reached {
		return progress.Reached{Stage: stage, Shown: asked[0].Version}
	}
	second := progress.Reached{Stage: progress.StageTriggered, Shown: asked[1].Version}
	for _, c := range []struct {
		fault string
		first progress.Reached
		want  wave.Kind
	}{
		{"", at(progress.StageTriggered), wave.Healthy},
		{"", at(progress.StageMirrored), wave.Tries},
		{"", at(progress.StageStored), wave.Waits},
		{"", progress.Reached{}, wave.Waits},
		{"", progress.Reached{Stage: progress.StageTriggered, Shown: record.Version{HLC: 3}}, wave.Waits}, // a later version may be the repair
		{"mirror web: held back: web1 stopped it: exit status 1", at(progress.StageStored), wave.Waits},
		{"mirror web: the check refused it: run command: exit status 1", at(progress.StageStored), wave.Refused},
		{`trigger "mirror/on_change": run command: exit status 1`, at(progress.StageMirrored), wave.Refused},
		{"mirror web: its service does not run: the files stay as they are", at(progress.StageStored), wave.NotParticipating},
		{"mirror web: it is paused", at(progress.StageStored), wave.NotParticipating},
		{"mirror web: the mirror is halted", at(progress.StageStored), wave.NotParticipating},
		{"mirror web: the directory of the mirror is gone, or was emptied or replaced", at(progress.StageStored), wave.NotParticipating},
		{"mirror web: it does not run: owner: there is no user x", at(progress.StageStored), wave.NotParticipating},
	} {
		if got := answerOf(progress.Progress{Of: []progress.Reached{c.first, second}, Fault: c.fault}, asked); got.Kind != c.want {
			t.Errorf("%q, %+v: kind %d, want %d", c.fault, c.first, got.Kind, c.want)
		}
	}
	none := progress.Reached{Stage: progress.StageStored, Unmirrored: true, Shown: asked[0].Version}
	if got := answerOf(progress.Progress{Of: []progress.Reached{none, none}}, asked); got.Kind != wave.NotParticipating {
		t.Errorf("a host without a mirror takes part: %d", got.Kind)
	}
}
