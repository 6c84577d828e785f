package servicesedit

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

func TestRegistrationsWaitForHostsOfTheLastRelease(t *testing.T) {
	for name, c := range map[string]struct {
		host         *apiv1.Host
		first, later bool // whether it holds up the first file with registrations, and a later one
	}{
		"upgraded": {&apiv1.Host{Report: &apiv1.HostReport{Revision: 1}}, false, false},
		"0.9.0":    {&apiv1.Host{Report: &apiv1.HostReport{RestartLocks: true}}, true, true},
		"off":      {&apiv1.Host{}, true, false},
		"ended":    {&apiv1.Host{Stopped: true}, false, false},
	} {
		if first, later := whyUnfit(c.host, true), whyUnfit(c.host, false); (first != "") != c.first || (later != "") != c.later {
			t.Errorf("%s: %q at first, and later %q", name, first, later)
		}
	}
}
