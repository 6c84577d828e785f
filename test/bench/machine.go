package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"syncagent/configs"
	"syncagent/test/process"
)

// machine is a host with the package installed, in a root directory of its own. It stands in for systemd: it starts the commands of
// the packaged units, with their environments, but without their users and sandboxes.
type machine struct {
	root string

	mu    sync.Mutex
	units map[string]*exec.Cmd // that were started
	err   error                // of the first unit that did not start
}

// systemctl passes the units that it has to start to the machine, and agrees to everything else.
const systemctl = `#!/bin/sh
case " $* " in *" enable --now "* | *" start "*) echo "$@" > /run/systemd/starts ;; esac
`

// newMachine makes a machine that ends with the job. It continues the job in a new process with its own mounts, so call it first.
func newMachine() *machine {
	process.Unshare(syscall.CLONE_NEWNS)
	check(buildProgram())
	// The root has this computer's files below /host. So it lies outside the directory that the job removes, and is left to runApart,
	// which does not see that mount.
	root, err := os.MkdirTemp("", "root")
	check(err)
	m := &machine{root: root, units: map[string]*exec.Cmd{}}
	for _, dir := range []string{"etc", "host", "root", "run/syncagent", "run/systemd/system", "srv", "tmp", "usr/bin", "usr/lib/systemd/system", "var/lib"} {
		check(os.MkdirAll(m.file(dir), 0o755))
	}
	m.write("etc/passwd", "root:x:0:0::/root:/bin/sh\n")
	m.write("etc/group", "root:x:0:\n")
	check(os.WriteFile(m.file("usr/bin/systemctl"), []byte(systemctl), 0o755))
	program, err := os.ReadFile(process.Program)
	check(err)
	check(os.WriteFile(m.file("usr/bin/syncagent"), program, 0o755))
	check(os.CopyFS(m.file("usr/lib/systemd/system"), configs.Units))
	for _, dir := range []string{"/", "/usr", "/usr/bin", "/usr/lib"} {
		m.borrow(dir)
	}
	check(syscall.Mount(root, root, "", syscall.MS_BIND, ""))
	check(syscall.Mount("/", m.file("host"), "", syscall.MS_BIND|syscall.MS_REC, ""))
	m.serveSystemctl()
	return m
}

func (m *machine) file(name string) string { return filepath.Join(m.root, name) }

func (m *machine) write(name, text string) { check(os.WriteFile(m.file(name), []byte(text), 0o644)) }

// borrow links the names in a directory of this computer that the machine lacks.
func (m *machine) borrow(dir string) {
	entries, err := os.ReadDir(dir)
	check(err)
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		if err := os.Symlink("/host"+name, m.file(name)); !os.IsExist(err) {
			check(err)
		}
	}
}

// command returns a command of root on the machine.
func (m *machine) command(args ...string) *exec.Cmd {
	return &exec.Cmd{
		Path: args[0], Args: args, Dir: "/", Env: []string{"PATH=/usr/bin:/bin", "HOME=/root"},
		SysProcAttr: &syscall.SysProcAttr{Chroot: m.root, Pdeathsig: syscall.SIGKILL},
	}
}

// must runs syncagent on the machine.
func (m *machine) must(args ...string) {
	if out, err := m.command(append([]string{"/usr/bin/syncagent"}, args...)...).CombinedOutput(); err != nil {
		measured.Fatalf("syncagent %s: %v\n%s", args[0], err, out)
	}
}

func (m *machine) serveSystemctl() {
	pipe := m.file("run/systemd/starts")
	check(syscall.Mkfifo(pipe, 0o600))
	starts, err := os.OpenFile(pipe, os.O_RDWR, 0) // so it does not end between two commands
	check(err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for lines := bufio.NewScanner(starts); lines.Scan(); {
			for word := range strings.FieldsSeq(lines.Text()) {
				if strings.HasPrefix(word, "syncagent") {
					m.start(strings.TrimSuffix(word, ".service"))
				}
			}
		}
	})
	measured.Cleanup(func() {
		_ = starts.Close()
		serving.Wait()
		for _, cmd := range m.units {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
	})
}

func (m *machine) start(unit string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.units[unit] != nil || m.err != nil {
		return
	}
	cmd, err := m.startUnit(unit)
	if err != nil {
		m.err = fmt.Errorf("start %s: %w", unit, err)
		return
	}
	m.units[unit] = cmd
}

func (m *machine) startUnit(unit string) (*exec.Cmd, error) {
	name, instance, isInstance := strings.Cut(unit, "@")
	if isInstance {
		name += "@"
	}
	text, err := configs.Units.ReadFile(name + ".service")
	if err != nil {
		return nil, err
	}
	var args, environment []string
	for line := range strings.Lines(strings.ReplaceAll(string(text), "%i", instance)) {
		switch key, value, _ := strings.Cut(line, "="); key {
		case "Environment":
			environment = append(environment, strings.Fields(value)...)
		case "ExecStart":
			args = strings.Fields(value)
		}
	}
	for i := range args {
		args[i] = os.Expand(args[i], func(string) string { return "" }) // only the files of 0.9.0 set those variables
	}
	log, err := os.OpenFile(m.file("log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close() //nolint:errcheck // the unit has its own
	cmd := m.command(args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(cmd.Env, environment), log, log
	return cmd, cmd.Start()
}

// pids returns the processes of the units whose names begin with a text.
func (m *machine) pids(prefix string) (pids []int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	check(m.err)
	for unit, cmd := range m.units {
		if strings.HasPrefix(unit, prefix) {
			pids = append(pids, cmd.Process.Pid)
		}
	}
	return pids
}
