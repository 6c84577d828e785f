package registration

import (
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// testHost is a Registry with one heartbeat and a real store. The test takes the place of Run and of the probes.
type testHost struct {
	*Registry
	t      *testing.T
	key    ed25519.PrivateKey
	serial int
	peers  []Peer
	alarms []Alarm
	judged bool // JudgeClock was called
	clock  shiftedClock
}

// shiftedClock is the clock of this machine, ahead by some time.
type shiftedClock struct{ ahead atomic.Int64 }

var testStart = time.Now()

func (c *shiftedClock) Now() (time.Time, time.Duration) {
	return time.Now().Add(time.Duration(c.ahead.Load())), time.Since(testStart)
}

var (
	testNetwork = record.NetworkID{1}
	reader      = record.KeyOf(ed25519.NewKeyFromSeed([]byte(strings.Repeat("r", ed25519.SeedSize))))
)

func newTestHost(t *testing.T, e spec.Registration) *testHost {
	h := &testHost{t: t, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), peers: []Peer{{Key: reader, Name: "reader"}}}
	self, log := record.KeyOf(h.key), slog.New(slog.DiscardHandler)
	store, err := crdtstore.Open(crdtstore.Options{
		Dir: t.TempDir(), Network: testNetwork, Key: h.key, Admins: []record.PublicKey{self}, Log: log, Clock: &h.clock,
	})
	h.must(err)
	ended := make(chan error, 1)
	go func() { ended <- store.Run(t.Context()) }()
	t.Cleanup(func() {
		<-ended
		h.must(store.Close())
	})
	e.Name, e.TTL = "web", spec.Duration(time.Minute)
	h.Registry = New([]spec.Registration{e}, Options{
		Store: store, Self: self, Dir: t.TempDir(), Log: log, Alarm: func(all []Alarm) { h.alarms = all },
		Peers: func() []Peer { return h.peers }, JudgeClock: func(time.Time) { h.judged = true },
	})
	h.rename("a")
	return h
}

func (h *testHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *testHost) rename(name string) {
	h.serial++
	text := fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial %d\nidentity %s %s\nidentity reader %s\n* peer\n* / rw\n", testNetwork, h.serial, name, h.o.Self, reader)
	h.must(h.o.Store.SetPolicy(h.t.Context(), acl.Sign(text, testNetwork, h.key)))
	h.look()
}

func (h *testHost) look() { h.must(h.settle(h.t.Context())) }

func (h *testHost) probed(failure string) {
	h.Beat(h.t.Context(), "web", failure, false)
	h.look()
}

// want compares the value at a path. An empty text means none.
func (h *testHost) want(path, text string) {
	h.t.Helper()
	item, _, err := h.stored(path)
	h.must(err)
	got := ""
	if item != nil {
		got = string(item.Value)
	}
	if got != text {
		h.t.Errorf("%s has %q, want %q", path, got, text)
	}
}

func TestHeartbeatFollowsANewName(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "{self}"})
	h.probed("")
	h.rename("b")
	h.want("/web/a", "")
	h.want("/web/b", "b")
}

func TestHeartbeatOfAGroupFollowsANewNameBeforeTheServicesDo(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	_, err := h.Declare(t.Context(), Messages([]spec.Registration{{Name: "api", Path: "/api/{self}", Text: "up", TTL: spec.Duration(time.Minute)}}), false)
	h.must(err)
	h.Beat(t.Context(), "api", "", true)
	h.rename("b")
	h.want("/api/a", "")
	h.want("/api/b", "up")
}

func TestResumeDuringAProbeMakesTheNextOneDue(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	h.must(h.Pause(t.Context(), nil))
	h.must(h.Resume(t.Context(), nil))
	h.probed("it began during the pause")
	if !h.AwaitResume(t.Context(), "web", 0, false) {
		t.Error("the probe is not due")
	}
}

func TestHeartbeatKeepsItsPathUntilANewAddressPassesTheProbe(t *testing.T) {
	isolate(t, "a 10.1.0.5/24 dev e0")
	h := newTestHost(t, spec.Registration{Path: "/web/{address}", Text: "up", Network: "10.1.0.0/24"})
	h.probed("")
	h.must(exec.Command("sh", "-ec", "ip address flush dev e0; ip address add 10.1.0.6/24 dev e0").Run())
	h.look()
	if !h.AwaitResume(t.Context(), "web", 0, false) {
		t.Error("the probe is not due")
	}
	h.probed("not yet")
	h.want("/web/10.1.0.5", "up")
	h.want("/web/10.1.0.6", "")
	if h.AwaitResume(t.Context(), "web", 0, false) {
		t.Error("the probe is due again")
	}
	h.probed("")
	h.want("/web/10.1.0.5", "")
	h.want("/web/10.1.0.6", "up")
}

func TestFailingProbeRaisesAnAlarmUnlessItSelectsARole(t *testing.T) {
	for role, stays := range map[bool]string{false: "up", true: ""} {
		h := newTestHost(t, spec.Registration{Path: "/db/{self}", Text: "up", ProbeSelectsRole: role})
		h.probed("")
		h.probed("down")
		h.want("/db/a", stays)
		if alarmed := len(h.alarms) > 0; alarmed == role {
			t.Errorf("role=%t: got the alarms %v", role, h.alarms)
		}
		h.probed("")
		h.want("/db/a", "up")
	}
}

func TestAlarmsNameEachRegistrationWithItsCause(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	minute := spec.Duration(time.Minute)
	h.Configure([]spec.Registration{
		{Name: "web", Path: "/web/{self}", Text: "up", TTL: minute},
		{Name: "twin", Path: "/web/{self}", Text: "up"},
		{Name: "triplet", Path: "/web/{self}", Text: "up"},
		{Path: "/db/{self}", Text: spec.Address, Network: "127.255.255.255/32"},
		{Name: "idle", Path: "/idle/{self}", Text: "up", TTL: minute},
	})
	h.look()
	h.beats[h.settled[4].entry] = beat{at: time.Now().Add(-time.Hour)}
	h.probed("down")
	var got []string
	for _, a := range h.alarms {
		got = append(got, a.Position+" "+a.Title+" "+a.Cause)
	}
	want := []string{
		"registrations[0] web probe-fails", "registrations[1] twin clash", "registrations[2] triplet clash",
		"registrations[3] /db/{self} no-address", "registrations[4] idle unprobed",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSkewThatIsTooLargeForTheTTLRaisesAnAlarm(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	h.probed("")
	for _, c := range []struct {
		peer Peer
		want string
	}{
		{Peer{reader, "reader", 45 * time.Second}, "the clock of reader is ahead"},
		{Peer{reader, "reader", -70 * time.Second}, "the clock of reader is behind"},
		{Peer{reader, "reader", 20 * time.Second}, ""},
		{Peer{record.PublicKey{9}, "stranger", time.Hour}, ""},
	} {
		h.peers = []Peer{c.peer}
		h.look()
		got := ""
		if len(h.alarms) == 1 && h.alarms[0].Path == "/web/a" && h.alarms[0].Cause == alarmcode.CauseSkew {
			got = h.alarms[0].Message
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s, %s: got the alarm %q, want %q", c.peer.Name, c.peer.Skew, got, c.want)
		}
		if failure := h.Status()[0].GetError(); (failure != "") != strings.Contains(c.want, "ahead") { // `resume` fails with it
			t.Errorf("%s, %s: the status has the error %q", c.peer.Name, c.peer.Skew, failure)
		}
	}
}

func TestClockIsJudgedBeforeARenewalThatNoPeerAgreesWith(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	h.started = h.started.Add(-firstPeerWait)
	h.peers[0].Skew = -time.Hour
	h.probed("")
	if !h.judged {
		t.Error("the clock was not judged")
	}
}

func TestHeartbeatAfterACorrectionOfAYearExpiresOnTime(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	h.clock.ahead.Store(int64(365 * 24 * time.Hour))
	h.probed("")
	h.clock.ahead.Store(0)
	h.probed("")
	item, _, err := h.stored("/web/a")
	if err != nil || item == nil || time.Until(item.Expires) > 2*time.Minute || len(h.alarms) > 0 {
		t.Errorf("got %+v, %v, and the alarms %v", item, err, h.alarms)
	}
}

func TestFactThatWasPausedWithAWrongClockStaysAway(t *testing.T) {
	h := newTestHost(t, spec.Registration{Path: "/web/{self}", Text: "up"})
	h.Configure([]spec.Registration{{Name: "db", Path: "/db/{self}", Text: "client"}})
	h.look()
	h.clock.ahead.Store(int64(time.Hour))
	h.must(h.Pause(t.Context(), nil))
	h.clock.ahead.Store(0)
	_, err := h.o.Store.Write(t.Context(), []crdtstore.Op{{Path: "/turn"}}) // the store follows the clock first
	h.must(err)
	h.MendClock(t.Context())
	h.look()
	h.want("/db/a", "")
}
