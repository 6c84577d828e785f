package limits

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// newTest returns limits of 64 KiB a second, and how often each was met.
func newTest() (*Members, map[string]int) {
	met := map[string]int{}
	return New(64<<10, func(name string) { met[name]++ }), met
}

// TestMembersAreForgottenOnlyWhenUnused: their number is bounded, and a member does not get rid of what it has used because
// others come.
func TestMembersAreForgottenOnlyWhenUnused(t *testing.T) {
	m, _ := newTest()
	m.Of("busy").ReserveBytes(1 << 20)
	for range Violations {
		m.Of("banned").CountViolation()
	}
	for i := range 1000 {
		m.Of(peer.ID(fmt.Sprint(i)))
	}
	if n := len(m.byID); n > 4 {
		t.Errorf("%d members are remembered that have used nothing", n)
	}
	if m.Of("busy").unused(time.Now()) {
		t.Error("what a member has used is forgotten")
	}
	if !m.Banned("banned") {
		t.Error("a ban is forgotten")
	}
}

func TestLimitsOverTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, met := newTest()
		a := m.Of("a")
		for range Bytes {
			if d := a.ReserveBytes(64 << 10); d > 0 {
				t.Fatalf("held up for %v within the limit", d)
			}
		}
		if a.AllowGossip(1) {
			t.Error("gossip past the limit is allowed")
		}
		if d := a.ReserveBytes(1); d != time.Second*BytesLeast/(64<<10) {
			t.Errorf("a short frame past the limit waits for %v", d)
		}
		if m.Of("b").ReserveBytes(1) > 0 {
			t.Error("another member is held up, too")
		}
		m.SetBytes(0)
		if a.ReserveBytes(1<<30) > 0 || m.Of("c").ReserveBytes(1<<30) > 0 {
			t.Error("a member is held up without a limit")
		}

		for range Duplicates.AtOnce {
			a.CountDuplicate()
		}
		if a.AllowGossip(1) {
			t.Error("gossip is allowed after many duplicates")
		}
		time.Sleep(Duplicates.Every)
		if !a.AllowGossip(1) {
			t.Error("gossip is not allowed any more")
		}

		for range Policies.AtOnce {
			if a.ReservePolicy() > 0 {
				t.Fatal("a policy within the limit waits")
			}
		}
		if d := a.ReservePolicy(); d != Policies.Every {
			t.Errorf("a policy past the limit waits for %v", d)
		}
		for range Signs.AtOnce {
			if !a.AllowSign() {
				t.Fatal("a sign of life within the limit costs bytes")
			}
		}
		if a.AllowSign() {
			t.Error("signs of life are free without limit")
		}
		if want := map[string]int{"gossip": 1, "bytes": 1, "repeats": 1, "policies": 1}; fmt.Sprint(met) != fmt.Sprint(want) {
			t.Errorf("met %v, want %v", met, want)
		}
	})
}

func TestBan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newTest()
		a := m.Of("a")
		for range 3 { // old violations do not count
			for range Violations - 1 {
				if a.CountViolation() || m.Banned("a") {
					t.Fatal("banned too early")
				}
			}
			time.Sleep(BanTime + 1)
		}
		for i := range Violations {
			if banned := a.CountViolation(); banned != (i == Violations-1) {
				t.Fatalf("violation %d: banned %v", i+1, banned)
			}
		}
		if !m.Banned("a") || m.Banned("b") {
			t.Error("another peer is banned")
		}
		time.Sleep(BanTime)
		if m.Banned("a") {
			t.Error("the ban does not end")
		}
	})
}

func TestStreams(t *testing.T) {
	m, met := newTest()
	s := m.Of("a")
	for range Streams {
		if !s.OpenStream() {
			t.Fatal("a stream within the limit is refused")
		}
	}
	if s.OpenStream() || met["streams"] != 1 {
		t.Errorf("a stream too many; met %v", met)
	}
	s.CloseStream()
	if !s.OpenStream() {
		t.Error("a closed stream still counts")
	}
}
