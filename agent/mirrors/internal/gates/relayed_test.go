package gates

import (
	"bytes"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/wave"
)

type fixedContacts struct {
	Relays
	contacts map[record.PublicKey]p2p.Contact
}

func (f fixedContacts) Relayed() map[record.PublicKey]p2p.Contact { return f.contacts }

// A mirror in a process of its own first looks at a change some time after the agent has got it.
func TestG14_RepairWaitsForHostsBehindARelayThatHasJustStopped(t *testing.T) {
	t.Parallel()
	other, began := record.PublicKey{1}, time.Unix(1e9, 0)
	lastPlace := wave.ID(bytes.Repeat([]byte{0xff}, len(wave.ID{})))
	for name, c := range map[string]struct {
		contact p2p.Contact
		takes   bool
	}{
		"the relay has just stopped": {p2p.Contact{Last: began.Add(-time.Second), Cut: true}, false},
		"the relay stopped earlier":  {p2p.Contact{Last: began.Add(-10 * time.Second), Cut: true}, true},
		"the host itself is off":     {p2p.Contact{Last: began.Add(-time.Second)}, true},
	} {
		relays := fixedContacts{contacts: map[record.PublicKey]p2p.Contact{other: c.contact}}
		g := &Gate{waveNetwork: &waveNetwork{Relays: relays}}
		g.turn = wave.NewTurn(wave.Steps{"1", "all"}, time.Second, lastPlace)
		away := map[wave.ID]wave.Answer{g.place(other): {Kind: wave.Away}}
		g.turn.MayRepair()
		takes := false
		for now := began; !takes && now.Sub(began) < time.Minute; now = now.Add(time.Second) {
			g.turn.Members([]wave.ID{g.place(other)})
			g.seeRelayed(now)
			takes = g.turn.Look(now, "repair", nil, func([]wave.ID) map[wave.ID]wave.Answer { return away }).Take
		}
		if takes != c.takes {
			t.Errorf("%s: takes the repair within a minute: %t, want %t", name, takes, c.takes)
		}
	}
}
