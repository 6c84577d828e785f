package cli

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/clitest"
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
	var none *Progress
	none.Step()
	none.Clear()
	none.End()
}

// A timer prints the line, even before anything is counted. A step does not print it.
func TestProgressPrintsByTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		p := startProgress(&out, "restoring", "paths")
		time.Sleep(time.Second + progressEvery/2)
		p.Set(10, 24)
		p.Step()
		p.Step()
		time.Sleep(progressEvery)
		p.End()
		p.End()
		time.Sleep(time.Minute)
		got := strings.ReplaceAll(out.String(), "\r\033[K", "|")
		if want := "|restoring, 1s|restoring: 12 of 24 paths, 10/s, 1s left|"; got != want {
			t.Errorf("printed %q, want %q", got, want)
		}
	})
}

// The line shows the steps that the agent counts. With an older agent it shows the time.
func TestProgressFollowsTheAgent(t *testing.T) {
	for want, steps := range map[string][]*apiv1.ProgressResponse{
		`\|measuring: 5 rows, .*\|dropping: 3 of 7 blocks, [^|]* left\|$`: {
			{Doing: "measuring", Unit: "rows", Done: 5}, {}, {Doing: "dropping", Unit: "blocks", Done: 3, Total: 7},
		},
		`\|measuring: 8 rows, 10/s\|$`: { // the same step again
			{Doing: "measuring", Unit: "rows", Done: 90}, {Doing: "measuring", Unit: "rows", Done: 90}, {Doing: "measuring", Unit: "rows", Done: 8},
		},
		`^\|compacting, 1s.*\|compacting, 2s\|$`: {nil, nil, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second-time.Millisecond)
			defer cancel()
			startProgress(&out, "compacting", "").follow(ctx, func() (*apiv1.ProgressResponse, error) {
				if step := steps[time.Since(began)/time.Second]; step != nil {
					return step, nil
				}
				return nil, errors.ErrUnsupported
			})
			if got := strings.ReplaceAll(out.String(), "\r\033[K", "|"); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("printed %q, want %s", got, want)
			}
		})
	}
}

// A line that wraps could not be erased, and a host may choose its own name.
func TestProgressTextIsOneSafeLine(t *testing.T) {
	shown := clitest.OnTerminal(t, func(terminal *os.File) {
		if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 40}); err != nil {
			t.Fatal(err)
		}
		p := &Progress{w: terminal, doing: "waiting"}
		p.SetText("for\nweb1")
		p.print(2500 * time.Millisecond)
		p.SetText("\033[2J" + strings.Repeat("ä", 40))
		p.print(time.Minute)
	})
	lines := strings.Split(shown, "\r\033[K")
	if len(lines) != 3 || lines[1] != "waiting, 2s: for web1" {
		t.Fatalf("printed %q", shown)
	}
	if long := lines[2]; utf8.RuneCountInString(long) != 37 || !strings.HasSuffix(long, "ä...") || strings.Contains(long, "\033") {
		t.Errorf("printed %q", long)
	}
}
