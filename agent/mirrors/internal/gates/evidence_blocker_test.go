package gates

import (
	"testing"
	"time"

	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// The asking host must learn that this one waits for it. But the blame for a larger change may not hold for a part of it.
func TestG14_LargerChangeNamesOnlyAHostThatTriesIt(t *testing.T) {
	t.Parallel()
	other, now, v := wave.ID{1}, time.Now(), record.Version{HLC: 1}
	for why, want := range map[holdup.ReasonKind]wave.Blocker{holdup.WaitTrying: {Host: other}, holdup.WaitStopped: {}} {
		g := &gateState{queued: map[string]record.Version{"/a": v, "/b": v}}
		g.last = decision{Why: holdup.Reason{Kind: why}, at: now, blocker: wave.Blocker{Host: other, Refused: true}}
		e := evidence{change: []mirror.Planned{{Path: "/a", Version: v}}, now: now}
		e.addBlocker(g)
		if e.blocker != want {
			t.Errorf("with the reason %s, the answer names %+v, want %+v", why, e.blocker, want)
		}
	}
}
