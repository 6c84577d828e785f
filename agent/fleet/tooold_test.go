package fleet

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

func TestOnlyHostsBeforeTheLastReleaseAreTooOld(t *testing.T) {
	current, last := &apiv1.HostReport{Revision: revision}, &apiv1.HostReport{Revision: 1}
	for _, c := range []struct {
		name, version string
		report        *apiv1.HostReport
		want          bool
	}{
		{"the last release", "0.10.0+a4665eff1234", last, false},
		{"the one before", "0.9.0+e0c0accf1234", &apiv1.HostReport{}, true},
		{"a build that is named by its commit", "a336e89", &apiv1.HostReport{}, true},
		{"embedded", "0.9.0", current, false},
		{"embedded, without a version", "", current, false},
		{"the last release, embedded", "0.3.1", last, false},
		{"the one before, embedded", "1.2.0", &apiv1.HostReport{}, true},
		{"no answer", "0.3.1", nil, false},
	} {
		if got := isTooOld(&apiv1.Host{Version: c.version, Report: c.report}); got != c.want {
			t.Errorf("%s: too old is %t", c.name, got)
		}
	}
}
