package memory

import (
	"slices"
	"testing"
	"time"
)

// tidyings returns the intervals that end with a tidying, if each allocates so many MiB beside 32 MiB that are in use.
func tidyings(cost time.Duration, mebibytes []uint64) (intervals []int) {
	t := tidy{least: leastGarbage}
	var allocated uint64
	for i, n := range mebibytes {
		allocated += n << 20
		if t.due(allocated, 32<<20) {
			t.done(cost)
			intervals = append(intervals, i)
		}
	}
	return intervals
}

func TestWhenMemoryIsGivenBack(t *testing.T) {
	for _, c := range []struct {
		name      string
		cost      time.Duration
		mebibytes []uint64
		want      []int
	}{
		{"not without garbage", 0, []uint64{0, 1, 0, 0}, nil},
		{"whenever garbage has gathered", 0, []uint64{1, 1, 1, 1, 1, 1, 0}, []int{2, 5}},
		{"not while busy", 0, []uint64{17, 50, 17}, nil},
		{"once after each busy time, at any cost", time.Second, []uint64{17, 50, 0, 0, 16, 17, 0}, []int{2, 6}},
		{"unused budget is not saved up", 2 * tidyBudget, []uint64{0, 0, 0, 0, 3, 3, 3}, []int{4, 6}},
	} {
		if got := tidyings(c.cost, c.mebibytes); !slices.Equal(got, c.want) {
			t.Errorf("%s: in the intervals %v, want %v", c.name, got, c.want)
		}
	}
}

func TestSmallHeapIsNotCollectedForLittleGarbage(t *testing.T) {
	small := tidy{least: leastGarbage}
	if small.due(leastGarbage/2, 1<<20) || !small.due(2*leastGarbage, 1<<20) {
		t.Error("want a collection only for more than leastGarbage")
	}
}

func TestTidyingKeepsToItsBudget(t *testing.T) {
	const intervals = 10_000
	for _, cost := range []time.Duration{5 * time.Millisecond, 100 * time.Millisecond, 2 * time.Second} {
		count := len(tidyings(cost, slices.Repeat([]uint64{16}, intervals)))
		if count < 2 || time.Duration(count)*cost > intervals*tidyBudget {
			t.Errorf("%d tidyings of %v each", count, cost)
		}
	}
}
