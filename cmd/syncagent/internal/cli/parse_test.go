package cli

import (
	"testing"
	"time"
)

func TestParseMoment(t *testing.T) {
	now := time.Date(2026, 12, 18, 10, 30, 0, 0, time.Local)
	for text, want := range map[string]time.Time{
		"10m": now.Add(-10 * time.Minute), "2d ago": now.Add(-48 * time.Hour),
		"09:15": time.Date(2026, 12, 18, 9, 15, 0, 0, time.Local), "2026-12-17": time.Date(2026, 12, 17, 0, 0, 0, 0, time.Local),
		"2026-12-17T08:00:00Z": time.Date(2026, 12, 17, 8, 0, 0, 0, time.UTC),
		"11:00":                {}, "yesterday": {}, "10": {}, "-5m": {}, "": {}, // errors
	} {
		if got, err := ParseMoment("--at", text, now); !got.Equal(want) && err == nil || (err != nil) != want.IsZero() {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
