package changelog

import (
	"testing"

	"syncagent/agent/fake"
	"syncagent/internal/deployrecord"
)

// Undo refuses what is denied. Otherwise it would take a deploy for a plain write, and the next apply would bring it back.
func TestDeployIsDeniedToACallerThatMayNotReadItsRecord(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          deployrecord.Name
		reads, denied bool
	}{
		{name: "web", reads: true},
		{name: "web", denied: true},
		{name: deployrecord.NoDeploy},
	} {
		log := Log{Store: fake.NewStore(), Reads: func(string) bool { return c.reads }}
		m := log.Message(&Change{run: &run{Record: deployrecord.Record{Message: "why"}, name: c.name, path: c.name.Run("1")}})
		if m.GetDenied() != c.denied || (m.GetMessage() != "") != c.reads {
			t.Errorf("%+v: %v", c, m)
		}
	}
}
