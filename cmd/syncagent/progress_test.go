package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgress(t *testing.T) {
	for _, c := range []struct {
		done, total int
		took        time.Duration
		want        string
	}{
		{100, 400, 10 * time.Second, "100 of 400 files, 10/s, 30s left"},
		{100, 0, 10 * time.Second, "100 files, 10/s"},
		{5, 4, time.Second, "5 files, 5/s"}, // it grew meanwhile
		{0, 0, 0, "0 of 0 files, 0/s, 0s left"},
	} {
		if got := progressText("files", c.done, c.total, c.took); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	var none *progress
	none.step()
	none.clear()
	none.end()
}

// A timer prints the line, even before anything is counted. A step does not print it.
func TestProgressPrintsByTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := startProgress(&out, "restoring", "paths")
		time.Sleep(time.Second + progressEvery/2)
		p.at(10, 24)
		p.step()
		p.step()
		time.Sleep(progressEvery)
		p.end()
		p.end()
		time.Sleep(time.Minute)
		got := strings.ReplaceAll(out.String(), "\r\033[K", "|")
		if want := "|restoring, 1s|restoring: 12 of 24 paths, 10/s, 1s left|"; got != want {
			t.Errorf("printed %q, want %q", got, want)
		}
	})
}
