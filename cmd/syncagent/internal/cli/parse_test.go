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
		"09:15:30":             time.Date(2026, 12, 18, 9, 15, 30, 0, time.Local), "2026-12-17T08:00": time.Date(2026, 12, 17, 8, 0, 0, 0, time.Local),
		"2026-12-17 08:00:01": time.Date(2026, 12, 17, 8, 0, 1, 0, time.Local), "2026-12-17 08:00:00.5+01:00": time.Date(2026, 12, 17, 7, 0, 0, 5e8, time.UTC),
		"11:00": {}, "yesterday": {}, "10": {}, "-5m": {}, "": {}, // errors
	} {
		if got, err := ParseMoment("--at", text, now); !got.Equal(want) && err == nil || (err != nil) != want.IsZero() {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

func TestParseLifetime(t *testing.T) {
	now := time.Date(2026, 12, 18, 10, 30, 0, 0, time.Local)
	for text, want := range map[string]time.Duration{"2d": 48 * time.Hour, "11:00": 30 * time.Minute, "2026-12-19 10:30": 24 * time.Hour, "10:00": 0, "0s": 0, "soon": 0} {
		if got, err := ParseLifetime("--expires", text, now); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
