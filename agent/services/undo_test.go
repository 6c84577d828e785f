package services

import (
	"testing"

	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

func TestWhenARollbackRepeatsTheRefusedCommand(t *testing.T) {
	open := mirror.SettingsTrial{Verdict: progress.Verdict{Result: progress.ResultOpen}}
	passed := mirror.SettingsTrial{Verdict: progress.Verdict{Result: progress.ResultPassed}, Final: true}
	checkFailed := mirror.SettingsTrial{Verdict: progress.Verdict{Result: progress.ResultRefused, Failure: progress.FailureCheck}}
	for _, c := range []struct {
		name                   string
		tried                  mirror.SettingsTrial
		started, touched, want bool
	}{
		{"it has finished with the same files", passed, true, false, false},
		{"it has finished with other files", passed, true, true, true},
		{"it may have been interrupted", open, true, false, true},
		{"the check has kept it from starting", checkFailed, false, true, false},
		{"the check has failed after it", checkFailed, true, true, true},
		{"the service has not started", mirror.SettingsTrial{}, false, true, false},
		{"0.9.0 has not recorded its start", open, false, true, true},
	} {
		if got := needsRepeat(c.tried, c.started, c.touched); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}
