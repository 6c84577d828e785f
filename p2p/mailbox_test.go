package p2p

import "testing"

func TestMailbox(t *testing.T) {
	m := newMailbox[int](3, 10)
	for i, c := range []struct {
		bytes int
		ok    bool
	}{{4, true}, {7, false}, {6, true}, {1, false}, {0, true}, {0, false}} {
		if ok := m.put(i, c.bytes); ok != c.ok {
			t.Errorf("item %d: %v", i, ok)
		}
	}
	<-m.ready
	if got := m.take(); len(got) != 3 || got[0] != 0 || got[1] != 2 || got[2] != 4 {
		t.Errorf("took %v", got)
	}
	if !m.put(9, 10) || len(m.take()) != 1 || len(m.take()) != 0 {
		t.Error("not empty after take")
	}
}
