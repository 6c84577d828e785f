package wave

import (
	"testing"
	"time"
)

func TestG14_FirstHostIsBehindARelay(t *testing.T) {
	t.Parallel()
	first, began := ID{1}, time.Unix(1e9, 0)
	away := map[ID]Answer{first: {Kind: Away}}
	for name, c := range map[string]struct {
		last      time.Time
		reachable bool
		answers   map[ID]Answer
		wait      time.Duration
	}{
		"it has been off for long":     {began.Add(-time.Minute), false, away, settle},
		"its relay has just been lost": {began, false, away, giveUpAfter},
		"its answers are late":         {began.Add(-time.Minute), true, nil, giveUpAfter},
	} {
		turn, now := NewTurn(Steps{"1", "all"}, time.Second, ID{2}), began
		for ; now.Sub(began) < time.Hour; now = now.Add(time.Second) {
			turn.Members([]ID{first})
			turn.SeeRelayed(first, c.last, c.reachable)
			if turn.Look(now, "change", nil, func([]ID) map[ID]Answer { return c.answers }).Take {
				break
			}
		}
		if waited := now.Sub(began); waited != c.wait {
			t.Errorf("%s: the second host waits for %s, want %s", name, waited, c.wait)
		}
	}
}
