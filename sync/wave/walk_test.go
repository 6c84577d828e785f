package wave

import (
	"testing"
	"time"
)

func TestG14_HostThatCouldNotWriteIsAskedAgainBeforeAnotherGoesFirst(t *testing.T) {
	t.Parallel()
	other, now := ID{1}, time.Now()
	turn := NewTurn(Steps{"1", "all"}, holdFor, ID{2})
	look := func(after time.Duration, a Answer) Verdict {
		return turn.Look(now.Add(after), "change", []ID{other}, func([]ID) map[ID]Answer { return map[ID]Answer{other: a} })
	}
	look(0, Answer{Kind: NotParticipating, Queued: true})
	if v := look(settle, Answer{Kind: Tries}); v.Take {
		t.Error("two hosts try the change")
	}
}
