package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/test/process"
)

var (
	program = flag.String("program", "", "measure this binary instead of building one: the one before a change, beside the one after it")
	built   string // directory of what was built
)

// buildProgram builds the program once.
func buildProgram() (err error) {
	if process.Program != "" {
		return nil
	}
	if *program != "" {
		process.Program, err = filepath.Abs(*program)
		return err
	}
	dir, err := builds()
	if err != nil {
		return err
	}
	process.Program, err = process.Build(dir, "")
	return err
}

// builds returns the directory for what is built, which removeBuilt removes.
func builds() (string, error) {
	if built != "" {
		return built, nil
	}
	var err error
	built, err = os.MkdirTemp("", "bench")
	return built, err
}

func removeBuilt() {
	if built != "" {
		_ = os.RemoveAll(built)
	}
}

// measurement is the figure that is measured, as the test of its hosts: what fails them fails the figure, and they end with it.
type measurement struct {
	testing.TB // nil, since only package testing can make one: hosts need no more than what is below
	cleanups   []func()
}

// failure is what a host failed with.
type failure struct{ error }

func (*measurement) Helper()                             {}
func (*measurement) Failed() bool                        { return false }
func (*measurement) Fatal(args ...any)                   { panic(failure{errors.New(fmt.Sprint(args...))}) }
func (*measurement) Fatalf(format string, args ...any)   { panic(failure{fmt.Errorf(format, args...)}) }
func (m *measurement) Errorf(format string, args ...any) { m.Fatalf(format, args...) }
func (m *measurement) Cleanup(do func())                 { m.cleanups = append(m.cleanups, do) }

// run runs a figure and ends its hosts.
func (m *measurement) run(do func() error) (err error) {
	defer func() {
		switch failed := recover().(type) {
		case nil:
		case failure:
			err = failed
		default:
			panic(failed)
		}
	}()
	defer func() {
		for _, do := range slices.Backward(m.cleanups) {
			do()
		}
		m.cleanups = nil
	}()
	return do()
}

var measured measurement

// processes makes a network of n agents that run.
func processes(n int) []*process.Host {
	if err := buildProgram(); err != nil {
		measured.Fatal(err)
	}
	process.Patience = patience
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprint("host", i)
	}
	f := process.StartFleet(&measured, []string{process.Everything}, names...)
	f.Converge()
	return f.Hosts
}

// costs is what a process has used since it was started.
type costs struct {
	processor time.Duration
	written   int64 // bytes, to the disk
}

func (c costs) since(before costs) string {
	return fmt.Sprintf("%.1f s of CPU time, %d MB written", (c.processor - before.processor).Seconds(), (c.written-before.written)/1e6)
}

func costsOf(h *process.Host) (c costs, err error) {
	c.processor, _, err = ticksOf(h.Agent.Process.Pid)
	if err != nil {
		return c, err
	}
	c.written, err = writtenBy(h.Agent.Process.Pid)
	return c, err
}

// ticksOf returns the CPU time of a process, and that of the children for which it has waited.
func ticksOf(pid int) (own, children time.Duration, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, err
	}
	_, afterName, _ := strings.Cut(string(stat), ") ")
	var user, kernel, childUser, childKernel int64
	_, err = fmt.Sscan(strings.Join(strings.Fields(afterName)[11:], " "), &user, &kernel, &childUser, &childKernel)
	const tick = time.Second / 100
	return time.Duration(user+kernel) * tick, time.Duration(childUser+childKernel) * tick, err
}

// writtenBy returns the bytes that a process has sent to the disk. The kernel counts a whole folio when it becomes dirty.
func writtenBy(pid int) (n int64, err error) {
	io, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, line, _ := strings.Cut(string(io), "\nwrite_bytes: ")
	_, err = fmt.Sscan(line, &n)
	return n, err
}

func pidsOf(hosts ...*process.Host) (pids []int) {
	for _, h := range hosts {
		pids = append(pids, h.Agent.Process.Pid)
	}
	return pids
}
