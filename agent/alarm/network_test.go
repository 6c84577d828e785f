package alarm

import (
	"log/slog"
	"testing"

	"syncagent/internal/alarmcode"
)

func TestCopyOfAPeerLeavesTheAlarmOfTheStore(t *testing.T) {
	a := New(slog.New(slog.DiscardHandler))
	a.Set(alarmcode.IdentityReused, "rolled back")
	a.SetOfNetwork(alarmcode.IdentityReused, "till runs in 2 places")
	if both := a.List(); len(both) != 2 || both[0].Hint == both[1].Hint {
		t.Error(both)
	}
	a.SetOfNetwork(alarmcode.IdentityReused, "")
	if left := a.List(); len(left) != 1 || left[0].Message != "rolled back" {
		t.Error(left)
	}
}
