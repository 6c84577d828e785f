package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"syncagent/test/process"
)

// jobVariable names the job that a second process of this program runs.
const jobVariable = "SYNCAGENT_BENCH_JOB"

// results are the figures of docs/performance.md by name.
type results map[string]float64

// job measures some figures. It has a process and a directory of its own, so it can hang or crash without harm to the next job.
type job struct {
	name  string
	limit time.Duration // about three times what it takes on two cores
	run   func(dir string, n sizes, r results) error
}

// outcome is what the process of a job leaves behind, also if the job has failed halfway.
type outcome struct {
	Results results
	Error   string
	Absent  bool // the job needs a program that is not installed
}

var errOverrun = errors.New("overran its time limit")

// runApart runs the job in a second process, and adds its figures to r. The agents and servers of that process end with it.
func (j job) runApart(ctx context.Context, r results) (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "job")
	if err != nil {
		return err
	}
	defer func() { // after an overrun, agents can still be writing
		err = errors.Join(err, process.Await(10*time.Second, 100*time.Millisecond, func() error { return os.RemoveAll(dir) }))
	}()
	ctx, cancel := context.WithTimeout(ctx, time.Duration(float64(j.limit)*max(*scale, 1)))
	defer cancel()
	file := filepath.Join(dir, "outcome")
	cmd := exec.CommandContext(ctx, self, "-scale", fmt.Sprint(*scale), "-program", process.Program, "-cpuprofile", *profile, file)
	cmd.Env = append(os.Environ(), jobVariable+"="+j.name, "TMPDIR="+dir)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return errOverrun
		}
		return err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var o outcome
	if err := json.Unmarshal(text, &o); err != nil {
		return err
	}
	maps.Copy(r, o.Results)
	switch {
	case o.Absent:
		return fmt.Errorf("%w: a program is not installed", errAbsent)
	case o.Error != "":
		return errors.New(o.Error)
	}
	return nil
}

// playJob is the second process of runApart.
func playJob(name string) error {
	flag.Parse()
	jobs := jobsOf(pageStages())
	i := slices.IndexFunc(jobs, func(j job) bool { return j.name == name })
	if i < 0 {
		return fmt.Errorf("there is no job %q", name)
	}
	o := outcome{Results: results{}}
	if err := jobs[i].runHere(fullSizes(), o.Results); err != nil {
		o.Error, o.Absent = err.Error(), errors.Is(err, errAbsent)
	}
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return os.WriteFile(flag.Arg(0), text, 0o600)
}

func (j job) runHere(n sizes, r results) error {
	f := figure{measure: func(dir string) (float64, string, error) { return 0, "", j.run(dir, n, r) }}
	_, err := f.once()
	return err
}
