package fleet_test

import (
	"testing"
	"time"

	"syncagent/agent/fake"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// skewedNetwork has one peer, web2, or none if behind is zero.
type skewedNetwork struct {
	fake.Network
	behind time.Duration
}

func (n *skewedNetwork) AskerSkew(record.PublicKey) (time.Duration, bool) {
	return -n.behind, n.behind != 0
}

func TestHostDoesNotConfirmAValueThatOnlyItsClockHasExpired(t *testing.T) {
	asker, err := record.ParsePublicKey(fake.SamplePeers["web2"])
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		name      string
		expires   time.Time
		behind    time.Duration
		confirmed bool
	}{
		{"expired here only", now.Add(-time.Hour), 2 * time.Hour, false},
		{"expired on both", now.Add(-3 * time.Hour), 2 * time.Hour, true},
		{"equal clocks", now.Add(-time.Millisecond), 5 * time.Millisecond, true},
		{"its clock is unknown", now.Add(-time.Hour), 0, false},
		{"deleted, its clock is unknown", time.Time{}, 0, true},
		{"deleted", time.Time{}, 2 * time.Hour, true},
	} {
		s := newHost(t, &skewedNetwork{behind: c.behind})
		s.own.Now = func() time.Time { return now }
		version, err := s.store.Write(t.Context(), []crdtstore.Op{{Path: "/p", Delete: true, Expires: c.expires}})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []progress.Stage{progress.StageStored, progress.StageTriggered} {
			got := s.own.Progress(asker, []progress.PathVersion{{Path: "/p", Version: version}}, want)
			if got.Done(want) != c.confirmed || (got.Fault.IsZero()) != c.confirmed {
				t.Errorf("%s, stage %d: %+v", c.name, want, got)
			}
		}
	}
}
