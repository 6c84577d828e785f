package alarm

import (
	"log/slog"
	"strings"
	"testing"

	"syncagent/internal/alarmcode"
)

func TestDamageGetsTheAdviceForItsWorstCause(t *testing.T) {
	s := Store{Alarms: New(slog.New(slog.DiscardHandler))}
	wantRestartNow := func(want bool) {
		t.Helper()
		if list := s.Alarms.List(); len(list) != 1 || strings.Contains(list[0].Hint, "now") != want || strings.Contains(list[0].Hint, "later") == want {
			t.Errorf("restart now: %t, but got %+v", want, list)
		}
	}
	s.Set(alarmcode.Corrupt, "a value")
	wantRestartNow(false)
	s.RowsDamaged()
	s.Set(alarmcode.Corrupt, "rows")
	s.Set(alarmcode.Corrupt, "another value")
	wantRestartNow(true)
}
