package editor

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/keys"
)

// chosen returns the editor that the user has set, as a shell command, or "".
func chosen() string {
	return cmp.Or(strings.TrimSpace(os.Getenv("VISUAL")), strings.TrimSpace(os.Getenv("EDITOR")))
}

// run runs the editor on the streams of the process. The signals of the keyboard are left to the editor, since some use them as ordinary keys.
func (d *Draft) run(ctx context.Context) error {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt, syscall.SIGQUIT)
	defer signal.Stop(interrupts)
	ctx, stop := signal.NotifyContext(context.WithoutCancel(ctx), syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", scriptOf(cmp.Or(chosen(), "vi")), "editor", d.File) //nolint:gosec // the user's own command
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	if keys.Drained(os.Stdin) { // it has brought a key, so the editor needs another way to the keyboard
		terminal, err := os.Open("/dev/tty")
		if err == nil {
			defer terminal.Close() //nolint:errcheck // read only
			cmd.Stdin = terminal
		}
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = rescueTime
	err := cmd.Run()
	d.cutShort = ctx.Err() != nil || err != nil && cmd.ProcessState.ExitCode() < 0
	switch {
	case ctx.Err() != nil:
		return api.Errorf("interrupted", "interrupted, so nothing was written")
	case err != nil:
		return api.Errorf("editor", "the editor failed (%v), so nothing was written", err)
	}
	return nil
}

// rescueTime is how long an editor may take to put unsaved text aside when it is told to end.
const rescueTime = 5 * time.Second

// scriptOf returns a shell script that runs an editor on its argument. The shell must not die of a signal that the editor survives, so it
// gives way to a single program, and otherwise catches those of the keyboard.
func scriptOf(editor string) string {
	_, err := exec.LookPath(strings.Fields(editor)[0])
	if err == nil && !strings.ContainsAny(editor, ";&|\n") {
		return "exec " + editor + ` "$@"`
	}
	return "trap : INT QUIT; " + editor + ` "$@"`
}
