package agent

import (
	"testing"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
)

func TestRestartOnlyWhereItRepairs(t *testing.T) {
	t.Parallel()
	unbound := []*apiv1.Mirror{{Dir: "/srv/site", State: "halted", Cause: alarmcode.CauseUnbound}}
	worked := workingDirs{}
	if worked.unbound(unbound) != "" {
		t.Error("a mirror that halts from the start would restart the agent without end")
	}
	worked.unbound([]*apiv1.Mirror{{Dir: "/srv/site", State: "ok"}})
	if worked.unbound([]*apiv1.Mirror{{Dir: "/srv/site", State: "halted", Cause: alarmcode.CauseReplaced}}) != "" {
		t.Error("a restart for another cause")
	}
	if worked.unbound(unbound) != "/srv/site" {
		t.Error("no restart for a directory that was replaced")
	}
	for code, want := range map[string]bool{"paused": true, "fork": true, "mirror-halted": false} {
		if losesOnRestart([]alarm.Alarm{{Code: code}}) != want {
			t.Errorf("a restart ends %s: %t", code, !want)
		}
	}
}
