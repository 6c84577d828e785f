package p2p

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/codec"
	"syncagent/test/wire"
)

func TestOnlyRunsThatLiveTogetherAreCopies(t *testing.T) {
	// A word has the frames of ten seconds. A letter is a run, and its case an address.
	for frames, places := range map[string]int{
		"a a A A A A A":        0, // a new address
		"aA aA aA aA aA":       0, // two uplinks
		"a a a ab ab b b b":    0, // a restart, with late frames
		"a b c d e f":          0, // a crash loop
		"a a b b b b aaab b b": 0, // frames that waited in the socket
		"ab ab ab ab":          2,
		"a b a b a b a":        2, // each closes the connection of the other
		strings.Repeat("abcdefghijklmnopqrstuvwxyz ", 4): maxSightings - 1,
	} {
		r, now := runs{seen: map[record.PublicKey][]*sighting{}}, time.Now()
		var member record.PublicKey
		for word := range strings.FieldsSeq(frames) {
			now = now.Add(10 * time.Second)
			for i, id := range strings.ToLower(word) {
				r.note(member, codec.RunID(id), word[i:i+1], now)
			}
		}
		if got := r.overlapping(now)[member]; len(got) != places {
			t.Errorf("%s: %q, want %d places", frames, got, places)
		}
	}
}

func TestInventedRunsHideNoCopy(t *testing.T) {
	r, now := runs{seen: map[record.PublicKey][]*sighting{}}, time.Now()
	var member record.PublicKey
	for id := range codec.RunID(maxSightings) {
		r.find(member, sighting{id: 100 + id, witness: "liar", first: now, last: now})
	}
	for range 4 {
		now = now.Add(10 * time.Second)
		r.note(member, 1, "a", now)
		r.note(member, 2, "b", now)
	}
	if got := r.overlapping(now)[member]; len(got) != 2 {
		t.Errorf("%q, want both places", got)
	}
}

func TestCopyAtAnotherSite(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		after time.Duration
		hub   int
		moved bool
	}{
		"both start at once":       {},
		"the copy starts later":    {after: time.Minute},
		"each has its own hub":     {after: time.Minute, hub: 1},
		"a move is no copy":        {after: time.Minute, moved: true},
		"nor is one to a next hub": {after: time.Minute, hub: 1, moved: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				links := [][2]int{{0, 1}, {c.hub, 3}, {0, 2}}
				connectOnly(t, links...)
				var alarm atomic.Value
				alarm.Store("")
				o := Options{Alarm: func(code, message string) {
					if code == alarmcode.IdentityReused {
						alarm.Store(message)
					}
				}}
				keys, policy := testMembers(t, 3)
				for _, k := range keys[:2] {
					o.Bootstrap = append(o.Bootstrap, start(t, "hub", newFake(k, policy), o).node.Addrs()...)
				}
				o.Listen = []string{} // nothing can dial a shop
				start(t, "till", newFake(keys[2], policy), o)
				time.Sleep(c.after)
				if c.moved {
					connectOnly(t, links[:2]...)
				}
				second := start(t, "till", newFake(keys[2], policy), o)
				time.Sleep(90 * time.Second)
				for _, machine := range []int{2, 3} {
					ip, _, _ := strings.Cut(wire.TCPAddress(machine), "tcp")
					if strings.Contains(alarm.Load().(string), ip) == c.moved {
						t.Errorf("about %s, the alarm is %q", ip, alarm.Load())
					}
				}
				second.stop()
				time.Sleep(runsKept + time.Minute)
				if alarm.Load() != "" {
					t.Errorf("without the copy, the alarm is %q", alarm.Load())
				}
			})
		})
	}
}

// The two copies have different bootstrap hosts, and each dials only a few of the members.
func TestCopyAmongFewConnections(t *testing.T) {
	testkit.Slow(t)
	virtual(t, func(t *testing.T) {
		var raised atomic.Bool
		o := Options{Connections: 2, Alarm: func(code, message string) {
			if code == alarmcode.IdentityReused && message != "" {
				raised.Store(true)
			}
		}}
		keys, policy := testMembers(t, 14)
		var hs []*agent
		for _, k := range keys[1:] {
			hs = append(hs, start(t, "host", newFake(k, policy), o))
			o.Bootstrap = hs[len(hs)-1].node.Addrs()
		}
		time.Sleep(time.Minute)
		for _, contact := range []*agent{hs[0], hs[len(hs)-1]} {
			o.Bootstrap = contact.node.Addrs()
			start(t, "twin", newFake(keys[0], policy), o)
		}
		eventuallyIn(t, 5*time.Minute, raised.Load, "a host raises the alarm")
	})
}
