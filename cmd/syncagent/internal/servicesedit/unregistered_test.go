package servicesedit

import (
	"strings"
	"testing"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
)

func TestOneHostThatRegistersIsEnough(t *testing.T) {
	web := func(ever bool) *apiv1.HostReport {
		return &apiv1.HostReport{Revision: 2, EverRegistered: map[uint64]bool{api.RegistrationID("web"): ever}}
	}
	sick := web(false)
	sick.Alarms = []*apiv1.Alarm{{Code: alarmcode.RegistrationFailing, Message: "registration web: its probe fails"}}
	for name, c := range map[string]struct {
		other *apiv1.HostReport
		want  string
	}{
		"it has registered":      {web(true), ""},
		"it runs 0.10.0":         {&apiv1.HostReport{Revision: 1}, ""},
		"it has not":             {web(false), "registration web"},
		"it says why":            {sick, "registration web\non b: registration web: its probe fails"},
		"it lacks the entry yet": {&apiv1.HostReport{Revision: 2}, "registration web"},
		"it does not answer":     {nil, "registration web"},
	} {
		hosts := []*apiv1.Host{{PeerId: "a", Name: "a", Report: web(false)}, {PeerId: "b", Name: "b", Report: c.other}}
		if got := strings.Join(registrations{"a": {"web"}, "b": {"web"}}.lacking(hosts), "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestHostThatHadTheRegistrationBeforeCounts(t *testing.T) {
	web := func(id string, ever bool) *apiv1.Host {
		return &apiv1.Host{PeerId: id, Report: &apiv1.HostReport{Revision: 2, EverRegistered: map[uint64]bool{api.RegistrationID("web"): ever}}}
	}
	if got := (registrations{"new": {"web"}}).lacking([]*apiv1.Host{web("new", false), web("old", true)}); len(got) > 0 {
		t.Errorf("got %q", got)
	}
}
