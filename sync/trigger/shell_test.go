package trigger

import (
	"os"
	"regexp"
	"syscall"
	"testing"
	"time"
)

func TestProgramInTheBackgroundLivesOn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := syscall.Mkfifo(dir+"/go", 0o600); err != nil {
		t.Fatal(err)
	}
	// The program prints more than a pipe holds, after the command is over.
	script := `cd "$1"; echo started; (read _ <go; head -c 1000000 /dev/zero && touch lives) &`
	r := Command{Args: []string{"sh", "-c", script, "sh", dir}, Timeout: time.Minute}.Run(t.Context(), nil)
	if r.Err != nil || string(r.Output) != "started\n" {
		t.Errorf("got %q, %v", r.Output, r.Err)
	}
	if err := os.WriteFile(dir+"/go", []byte("\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(90 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		if _, err := os.Stat(dir + "/lives"); err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal("the program did not survive its output")
		}
	}
}

func TestCommandsGetHomeAndNoSocketOfSystemd(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "/run/systemd/notify")
	t.Setenv("WATCHDOG_USEC", "1")
	for home, want := range map[string]string{"": `^/.*\|$`, "/own": `^/own\|$`} {
		t.Setenv("HOME", home)
		r := Command{Args: []string{"sh", "-c", `printf %s "$HOME|$NOTIFY_SOCKET$WATCHDOG_USEC"`}, Timeout: time.Minute}.Run(t.Context(), nil)
		if r.Err != nil || !regexp.MustCompile(want).Match(r.Output) {
			t.Errorf("with HOME=%s: got %q, %v", home, r.Output, r.Err)
		}
	}
}
