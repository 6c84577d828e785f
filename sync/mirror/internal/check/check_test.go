package check

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

func TestSudoCountsOnlyAsAWord(t *testing.T) {
	for text, want := range map[string]bool{
		"sudo nginx -t":                    true,
		"/usr/bin/sudo -n nginx -t":        true,
		"#!/bin/sh\ncd / &&sudo\tnginx -t": true,
		`run(["sudo", "nginx"])`:           true,
		"visudo -cf /etc/sudoers.d/ops":    false,
		"check /srv/sudo/rules sudo.conf":  false,
		"# no sudo here\nnginx -t # sudo":  false,
		"pseudo sudog":                     false,
	} {
		if got := callsSudo(text); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}

func changeIn(dir string) *Change {
	return &Change{View: sandbox.Spec{Dir: dir, Next: "next"}, Unchanged: func() []string { return nil }, Bytes: func() int64 { return 0 }}
}

// Where no sandbox can be made, only a check that names the staged files has seen them.
func TestOnlyCommandsAndScriptsSayWhatACheckSees(t *testing.T) {
	dir := t.TempDir()
	file := func(name, start string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(start+"diff $SYNCAGENT_STAGED $SYNCAGENT_DIR\n"), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for command, needsView := range map[string]bool{
		"nginx -t":                                                      true,
		"nginx -t -p $SYNCAGENT_STAGED":                                 false,
		file("script", "#!/bin/sh\n", 0o700):                            false,
		file("bare", "", 0o700):                                         false,
		"bash -e " + file("plain", "", 0o600):                           false,
		file("program", "\x7fELF\x00", 0o700):                           true,
		"syncagent put --config " + file("syncagent.yaml", "# ", 0o600): true,
	} {
		j := Job{Command: trigger.Command{Args: []string{"/bin/sh", "-c", command}}, Dir: dir, Journal: dir + "/journal"}
		j.Runner = func(_ context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
			if len(c.Via) == 0 {
				return trigger.Result{}
			}
			return trigger.Result{Exit: sandbox.ExitFailed, Output: []byte(c.Via[1] + "denied"), Err: errors.New("exit status 125")}
		}
		o, err := j.Staged(t.Context(), changeIn(dir))
		if err != nil || o.Err != nil || (o.NoView != nil) != needsView {
			t.Errorf("%s: %+v, %v", command, o, err)
		}
	}
}

func TestMountsOfALargeChangeDoNotUseUpTheTimeout(t *testing.T) {
	for files, want := range map[int]time.Duration{1: time.Second, 10_000: 21 * time.Second} {
		var got time.Duration
		j := Job{Command: trigger.Command{Args: []string{"true"}, Timeout: time.Second}}
		j.Runner = func(_ context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
			got = c.Timeout
			return trigger.Result{}
		}
		view := sandbox.Spec{Dir: t.TempDir(), Put: map[string]string{}}
		for n := range files {
			view.Put[strconv.Itoa(n)] = ""
		}
		if _, err := j.inSandbox(t.Context(), view, ""); err != nil {
			t.Fatal(err)
		}
		if got != want {
			t.Errorf("%d files: %v, want %v", files, got, want)
		}
	}
}
