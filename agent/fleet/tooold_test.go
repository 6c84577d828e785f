package fleet

import (
	"testing"

	apiv1 "syncagent/agent/api/v1"
)

func TestOnlyHostsBeforeTheLastReleaseAreTooOld(t *testing.T) {
	current, last := &apiv1.HostReport{RestartLocks: true, Revision: revision}, &apiv1.HostReport{RestartLocks: true}
	for _, c := range []struct {
		name, version string
		report        *apiv1.HostReport
		want          bool
	}{
		{"the last release", "0.9.0+e0c0accf1234", last, false},
		{"the one before", "0.8.0+fa6501b01234", last, true},
		{"the same, built without git", "0.8.0", last, true},
		{"one without restart locks", "0.7.0+2c06cbec51d7", &apiv1.HostReport{}, true},
		{"a build that is named by its commit", "a336e89", &apiv1.HostReport{}, true},
		{"embedded", "0.8.0", current, false},
		{"embedded, without a version", "", current, false},
		{"the last release, embedded", "0.3.1", last, false},
		{"no answer", "0.3.1", nil, false},
	} {
		if got := isTooOld(&apiv1.Host{Version: c.version, Report: c.report}); got != c.want {
			t.Errorf("%s: too old is %t", c.name, got)
		}
	}
}
