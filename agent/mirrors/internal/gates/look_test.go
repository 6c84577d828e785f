package gates

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// Hosts whose service is down keep retrying, so the next write may find either of them in the middle of that.
func TestG14_LostHostThatRetriesStaysLost(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	memory, steps := openWaveMemory(filepath.Join(t.TempDir(), "waves.json"), quiet()), wave.Steps{"1", "all"}
	first, second, now := wave.ID{1}, wave.ID{2}, time.Now()
	gate := &Gate{memory: memory, dir: "/d", turn: wave.NewTurn(steps, time.Second, wave.ID{3})}
	look := func(change []mirror.Planned, a, b wave.Answer) wave.Verdict {
		now = now.Add(30 * time.Second)
		if !slices.Equal(gate.asked.values, change) {
			gate.begin(nameOfChange(change), change)
		}
		v := gate.turn.Look(now, nameOfChange(change), []wave.ID{first, second}, func([]wave.ID) map[wave.ID]wave.Answer {
			return map[wave.ID]wave.Answer{first: a, second: b}
		})
		memory.waits("/d", nameOfChange(change), change, v.Obstacle)
		return v
	}
	change := []mirror.Planned{{Path: "/a", Version: record.Version{HLC: 1}}, {Path: "/b", Version: record.Version{HLC: 2}}, {Path: "/c", Version: record.Version{HLC: 3}}}
	down, apart := wave.Answer{Kind: wave.Refused, Fault: "down", Grounds: progress.FailureUnclear}, wave.Answer{Kind: wave.NotParticipating}
	tries := wave.Answer{Kind: wave.Tries}
	look(change[:1], down, down)
	look(change[:1], down, down)
	look(change[:2], apart, apart)
	look(change[:2], apart, apart)
	look(change[:2], tries, apart)
	if v := look(change, apart, apart); !v.Held {
		t.Errorf("%+v", v)
	}

	// After a repair, the next write interrupts the second host. It then finds that its service was down before that write.
	change = slices.Clone(change)
	change[0].Version.HLC = 4
	look(change[:1], down, wave.Answer{})
	look(change[:1], down, tries)
	look(change[:2], apart, tries)
	if v := look(change[:2], apart, apart); !v.Held {
		t.Errorf("%+v", v)
	}
}
