package lives

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"syncagent/agent/config"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
)

// This file runs the rows that need more of a host than its agent: signals, a process of their own, or systemd.

// asAgent runs the subject's agent by the row's command line, writes a value through it, and interrupts it.
func asAgent(tr *trial) result {
	h := tr.subject
	h.stop()
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	ended := make(chan result, 1)
	h.ready = make(chan struct{})
	go func() { ended <- h.tryUntil(ctx, strings.Fields(tr.line)...) }()
	select {
	case <-h.ready:
	case r := <-ended:
		tr.t.Fatal(r)
	}
	h.connect()
	tr.must(h, "put $P/sec/b changed --mode 0600")
	h.api.CloseIdleConnections()
	interrupt()
	r := <-ended
	h.start()
	_ = reconnects(tr, r)
	return r
}

// untilItWatches runs a command that mirrors a prefix, and interrupts it when it has asked for the changes. Its inotify stops virtual time.
func untilItWatches(tr *trial) result {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	tr.subject.onCall(func(name string) {
		if name == "KV.Watch" {
			interrupt()
		}
	})
	defer tr.subject.onCall(nil)
	defer time.AfterFunc(time.Minute, interrupt).Stop() // on a host with narrow rights it may never ask
	return tr.subject.tryUntil(ctx, tr.arguments(tr.subject, tr.line)...)
}

// asProgram is the variable that makes the test's own program run a command line.
const asProgram = "LIVES_AS_PROGRAM"

func runAsProgram() int {
	return cli.Program{AddCommands: commands.Add}.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}

// inProcess runs the row in a process of its own, with the subject's configuration and the temporary directory $D, and presses Ctrl-C
// when the command says so. Virtual time stands still meanwhile.
func inProcess(tr *trial) result {
	self, err := os.Executable()
	must(tr.t, err)
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(self, strings.Fields(tr.line)...)
	cmd.Env = []string{asProgram + "=1", "TMPDIR=" + tr.file(""), "SYNCAGENT_CONFIG=" + tr.subject.config()}
	cmd.Stderr, cmd.SysProcAttr = &stderr, &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.StdoutPipe()
	must(tr.t, err)
	must(tr.t, cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Fprintln(&stdout, lines.Text())
		if strings.HasPrefix(lines.Text(), "Ctrl-C") {
			must(tr.t, cmd.Process.Signal(os.Interrupt))
		}
	}
	_ = cmd.Wait() // the exit code tells
	return result{tr.line, stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// removesWhatItNames checks that the directory is gone which the last line of the output names.
func removesWhatItNames(_ *trial, r result) error {
	_, dir, named := strings.Cut(r.stdout, "and removes ")
	_, err := os.Stat(strings.TrimSuffix(dir, ".\n"))
	if !named || !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("it leaves %q behind", dir)
	}
	return nil
}

// systemctl keeps a file for each unit that runs.
const systemctl = `#!/bin/sh
cd "${0%/*}/running" || exit
for word; do
	case $verb:$word in
	*:-*) ;;
	:*) verb=$word ;;
	enable:*) : >"$word" ;;
	disable:*) rm -f "$word" ;;
	show:*) if [ -e "$word" ]; then echo active; else echo inactive; fi ;;
	esac
done
`

const followerUnit = "syncagent-services.service"

// installSystemd makes the subject the agent of the system. That changes the whole process, so no other fleet may run meanwhile.
func (f *fleet) installSystemd() {
	agent, state, files, journals := systemd.Agent, services.StateDir, unit.Files, unit.State
	f.t.Cleanup(func() { systemd.Agent, services.StateDir, unit.Files, unit.State = agent, state, files, journals })
	must(f.t, os.Mkdir(f.unitFile(""), 0o700))
	must(f.t, os.WriteFile(filepath.Join(f.dir, "systemctl"), []byte(systemctl), 0o700))
	f.t.Setenv("PATH", f.dir+":"+os.Getenv("PATH"))
	systemd.Agent = systemd.Service{Config: f.subject.config(), Unit: f.newFile("syncagent.service", ""), RunDir: f.dir}
	services.StateDir, unit.Files, unit.State = filepath.Join(f.dir, "services"), f.subject.dir, filepath.Join(f.dir, "journals")
}

func (f *fleet) unitFile(name string) string { return filepath.Join(f.dir, "running", name) }

// hasService gives the subject a mirror service that runs, and has a file.
func hasService(tr *trial) {
	s := unit.Service{Kind: unit.Mirror, Name: tr.name, From: tr.prefix(), To: tr.file("out")}
	must(tr.t, s.Write(config.Service{Entry: s.NewEntry()}))
	must(tr.t, os.WriteFile(tr.unitFile(s.Unit()), nil, 0o600))
	tr.write("out/sec/b", secondRound["sec/b"])
}

// unitRuns checks whether a unit runs.
func unitRuns(name string, want bool) check {
	return func(tr *trial, _ result) error {
		running, err := os.ReadDir(tr.unitFile(""))
		must(tr.t, err)
		if got := slices.ContainsFunc(running, func(e os.DirEntry) bool { return e.Name() == tr.expand(name) }); got != want {
			return fmt.Errorf("%s runs: %v", tr.expand(name), got)
		}
		return nil
	}
}

var (
	serviceFileStays = inFiles("out", gives(secondRound["sec/b"]))
	serviceStays     = all(unitRuns("syncagent-mirror@$CLIENT", true), serviceFileStays)
)
