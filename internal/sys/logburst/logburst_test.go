package logburst

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestBurstHasFewLinesAndAllNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(slog.New(slog.NewTextHandler(&out, nil)))
		const hosts = maxNames + 50
		for i := range hosts {
			l.Event(slog.LevelInfo, "came", fmt.Sprintf("h%d.", i))
			l.Flush()
		}
		for range 2 {
			time.Sleep(period)
			l.Flush()
		}
		if lines := strings.Count(out.String(), "\n"); lines != inFull+2 {
			t.Errorf("%d lines:\n%s", lines, &out)
		}
		for i := range hosts {
			if n := strings.Count(out.String(), fmt.Sprintf("h%d.", i)); n != 1 {
				t.Errorf("host %d is named %d times", i, n)
			}
		}
		l.Event(slog.LevelInfo, "came", "later", slog.String("by", "bus"))
		if !strings.HasSuffix(out.String(), "by=bus name=later\n") {
			t.Error("an event after the burst has no line of its own")
		}
	})
}

func TestWithdrawnHostIsNotNamed(t *testing.T) {
	var out strings.Builder
	l := New(slog.New(slog.NewTextHandler(&out, nil)))
	for range inFull + 1 {
		l.Event(slog.LevelWarn, "away", "web1")
	}
	l.Event(slog.LevelWarn, "away", "web2")
	l.Withdraw(slog.LevelWarn, "away", "web2")
	l.Close()
	if !strings.HasSuffix(out.String(), "times=1 names=web1\n") {
		t.Error(&out)
	}
}
