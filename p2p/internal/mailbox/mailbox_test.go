package mailbox

import (
	"testing"
)

func TestMailbox(t *testing.T) {
	m := New[int](3, 10)
	for i, c := range []struct {
		bytes int
		ok    bool
	}{{4, true}, {7, false}, {6, true}, {1, false}, {0, true}, {0, false}} {
		if ok := m.Put(i, c.bytes); ok != c.ok {
			t.Errorf("item %d: %v", i, ok)
		}
	}
	<-m.Ready
	if got := m.Take(); len(got) != 3 || got[0] != 0 || got[1] != 2 || got[2] != 4 {
		t.Errorf("took %v", got)
	}
	if !m.Put(9, 10) || len(m.Take()) != 1 || len(m.Take()) != 0 {
		t.Error("not empty after take")
	}
}
