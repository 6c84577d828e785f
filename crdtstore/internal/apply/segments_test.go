package apply

import (
	"slices"
	"testing"
)

// TestPassTakesNoMoreThanItsRoom holds that the pass begins with the segments that give back most, and leaves those for which it has no room.
func TestPassTakesNoMoreThanItsRoom(t *testing.T) {
	t.Parallel()
	g := segments{all: make(map[uint64]*segment)}
	for number, live := range map[uint64]uint32{1: 40, 2: 10, 3: 90, 4: 60} {
		g.all[number] = &segment{Size: 100, Live: live, Withdrawn: number == 4}
	}
	for room, want := range map[uint64][]uint64{0: nil, 49: {2}, 50: {1, 2}, 110: {1, 2, 4}} {
		g.choose(room)
		var moving []uint64
		for number, one := range g.all {
			if one.moving {
				moving = append(moving, number)
			}
		}
		slices.Sort(moving)
		if left := len(want) < 3; !slices.Equal(moving, want) || g.left != left || g.stale != left || g.withdrawn != left {
			t.Errorf("with room for %d bytes it moves %v, want %v; %+v", room, moving, want, g)
		}
	}
}
