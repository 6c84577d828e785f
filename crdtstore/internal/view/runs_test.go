package view

import (
	"testing"

	"syncagent/internal/record"
)

// If one author is revoked, the versions of the other must still be there.
func TestAnotherAuthorEndsARun(t *testing.T) {
	rules := &Rules{Now: 2, Allowed: func(*Slot) bool { return true }}
	for authors, want := range map[int]int{1: 9, 2: 0} {
		slots := make([]*Slot, KeepNewest+10)
		for i := range slots {
			slots[i] = &Slot{Author: record.PublicKey{byte(i % authors)}, State: Held, Known: true, Expires: 1}
		}
		if got := len(Thin(slots, slots, rules).Drops); got != want {
			t.Errorf("%d authors in turn: %d versions are dropped, want %d", authors, got, want)
		}
	}
}
