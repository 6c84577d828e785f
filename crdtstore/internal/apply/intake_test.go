package apply

import (
	"errors"
	"testing"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// TestOwnDamageIsNotBlamedOnAPeer: a stored entry that does not parse gives an error of both kinds.
func TestOwnDamageIsNotBlamedOnAPeer(t *testing.T) {
	t.Parallel()
	damaged := (&view.Slot{State: view.Held, Data: []byte("rubbish")}).Load(nil)
	if !errors.Is(damaged, disk.ErrCorrupt) || fromOutside(damaged) {
		t.Errorf("a peer is blamed for: %v", damaged)
	}
	if _, sent := record.ParseEntry([]byte("rubbish")); !fromOutside(sent) {
		t.Errorf("no peer is blamed for: %v", sent)
	}
}
