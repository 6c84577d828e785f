package cli

import (
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

var someSecond = time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)

func TestParseAt(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"2026-03-04T05:06:07Z":      endOfSecond,
		"2026-03-04T07:06:07+02:00": endOfSecond,
		"2026-03-04T05:06:07.000Z":  0,
		"2026-03-04T05:06:07.25Z":   250 * time.Millisecond,
		"2026-03-04T07:06+02:00":    -7 * time.Second,
		"2026-03-04T05:07:07Z":      time.Minute + endOfSecond, // by a clock that is ahead
		"0s":                        500 * time.Millisecond,
	} {
		got, err := ParseAt(text, someSecond.Add(500*time.Millisecond))
		if err != nil || got.Sub(someSecond) != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestFormatAtIsReadBack(t *testing.T) {
	t.Parallel()
	for ms := range 1000 {
		at := someSecond.Add(time.Duration(ms)*time.Millisecond + time.Microsecond)
		got, err := ParseAt(FormatAt(at), someSecond.Add(time.Hour))
		if err != nil || got.UnixMilli() != at.UnixMilli() {
			t.Fatalf("%s is read as %v, %v", FormatAt(at), got, err)
		}
	}
}

func TestVersionsThatShareASecondHaveMilliseconds(t *testing.T) {
	t.Parallel()
	rows := []struct {
		ms   int64
		want string
	}{{2300, "09Z"}, {2300, "09Z"}, {1500, "08.500Z"}, {1000, "08.000Z"}, {999, "07Z"}}
	var versions []*apiv1.Entry
	for _, row := range rows {
		versions = append(versions, &apiv1.Entry{Hlc: record.HLCFromMilli(someSecond.UnixMilli() + row.ms).String()})
	}
	timeOf := TimesOf(versions)
	for i, row := range rows {
		if got := timeOf(versions[i]); got != "2026-03-04T05:06:"+row.want {
			t.Errorf("row %d: %s, want the end %s", i, got, row.want)
		}
	}
}
