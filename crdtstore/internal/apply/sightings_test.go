package apply

import (
	"slices"
	"testing"

	"syncagent/internal/record"
)

func TestSightingsKeepTheEndsOfEachName(t *testing.T) {
	all := &sightings{past: map[naming]period{}, now: 10}
	add := func(name string, pulse record.Pulse, times ...int64) {
		for _, ms := range times {
			all.add(record.Heartbeat(record.PublicKey{1}, name, ms, pulse))
		}
	}
	expect := func(want ...int64) {
		t.Helper()
		var got []int64
		for _, s := range all.list() {
			got = append(got, s.At.Milli())
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("at %d: %v, want %v", all.now, got, want)
		}
	}
	add("web", record.Runs, 5, 9, 1, 7, 30, 20)
	add("web", record.Renames, 3)
	add("db", record.Runs, 4)
	expect(1, 3, 4, 9, 20, 30)
	all.advance(25)
	expect(1, 3, 4, 20, 30)
}
