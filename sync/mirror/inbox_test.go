package mirror

import (
	"slices"
	"testing"
)

func TestInboxHandsOnWholeWritesOnly(t *testing.T) {
	t.Parallel()
	b := newInbox(func(uint64) {})
	give := func(path string, more, deleted bool) { b.Put(path, Change{Deleted: deleted}, more) }
	rung := func() bool {
		select {
		case <-b.Wakes():
			return true
		default:
			return false
		}
	}
	give("/a", true, false)
	give("/b", true, false)
	if rung() || len(b.Take()) != 0 {
		t.Error("part of a write was handed on")
	}
	give("/c", false, false)
	give("/a", false, true)
	got := b.Take()
	if !rung() || rung() || len(got) != 3 || !got["/a"].Deleted || len(b.Take()) != 0 {
		t.Errorf("took %v", got)
	}
}

// Before the source has said which state the changes make up, the files may lack some of it: no command may start.
func TestInboxWaitsForTheStateOfTheSource(t *testing.T) {
	t.Parallel()
	var complete []uint64
	b := newInbox(func(state uint64) { complete = append(complete, state) })
	b.Placed() // the list, to which the watch may have to add something
	b.Reach(4)
	b.Put("/a", Change{}, false)
	b.Take()
	b.Placed()
	if !slices.Equal(complete, []uint64{4}) {
		t.Errorf("complete at %d before the source has said so", complete)
	}
	b.Reach(5)
	if !slices.Equal(complete, []uint64{4, 5}) {
		t.Errorf("complete at %d", complete)
	}
}
