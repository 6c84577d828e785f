package chaos

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/test/process"
)

const (
	startLimit = 3 * time.Minute // for an agent to be ready; a rebuild on a busy machine takes long
	callLimit  = 5 * time.Second
)

// settings are for all agents, so that a small disk can be filled.
var settings = []string{"SYNCAGENT_STORE_MIN_FREE=48MiB"}

// host is a machine with a network namespace and a disk of its own.
type host struct {
	*process.Host
	place int
	disk  *disk
	files files

	logReader *os.File // see logToPipe

	// outages is odd from when the disk is taken away until it is back. Linux (6.18) answers a sync with success that is
	// overtaken by the end of its file system, so what is acknowledged in between may be lost, as in a power cut.
	outages atomic.Int32

	quiet sync.RWMutex // a fault that destroys the disk keeps clients away until all they wrote is elsewhere
}

// start runs the agent, if it does not run. It may have ended by itself.
func (h *host) start() error {
	if h.Alive() {
		return nil
	}
	return h.TryStart()
}

// logToPipe restarts the agent with a log of each request, which goes to a pipe that nobody reads. With gone, the reader closes it.
func (h *host) logToPipe(gone bool) (err error) {
	h.Kill()
	kept := h.Log() + ".kept"
	if err := errors.Join(os.Rename(h.Log(), kept), syscall.Mkfifo(h.Log(), 0o600)); err != nil {
		return err
	}
	h.Env = append(slices.Clone(settings), "SYNCAGENT_LOG_LEVEL=debug")
	defer func() {
		h.Env = settings
		err = errors.Join(err, os.Rename(kept, h.Log()))
	}()
	h.logReader, err = os.OpenFile(h.Log(), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	if _, err := unix.FcntlInt(h.logReader.Fd(), unix.F_SETPIPE_SZ, 4096); err != nil { // so it is soon full
		return err
	}
	if err := h.start(); err != nil || !gone {
		return err
	}
	return h.logReader.Close()
}

// signal sends a signal to the agent, if one was started.
func (h *host) signal(s syscall.Signal) error {
	if h.Agent == nil {
		return nil
	}
	return syscall.Kill(h.Agent.Process.Pid, s)
}

// outage runs a command that takes the disk away.
func (h *host) outage(args ...string) error {
	h.outages.Add(1)
	return command("", args...)
}

// errOutage is of a write that was acknowledged when the disk might already be gone.
var errOutage = errors.New("acknowledged in an outage")

// write puts values at paths, all at once; an empty one deletes.
func (h *host) write(values map[string]string) (version string, err error) {
	var ops []client.Op
	for path, v := range values {
		if v == "" {
			ops = append(ops, client.Delete(path))
		} else {
			ops = append(ops, client.Put(path, content(v)))
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	outages := h.outages.Load()
	version, err = h.Client.Batch(ctx, ops...)
	if err != nil {
		return "", err
	}
	if outages%2 == 1 || h.outages.Load() != outages {
		return "", errOutage
	}
	return version, nil
}

// shown is one path as an agent shows it.
type shown struct{ version, value string }

func (h *host) list(limit time.Duration, prefix string) (map[string]shown, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	all := map[string]shown{}
	for e, err := range h.Client.List(ctx, prefix, client.Values()) {
		if err != nil {
			return nil, err
		}
		all[e.Path] = shown{e.Version, textOf(e.Value)}
	}
	return all, nil
}

// alarmed reports whether the agent has this alarm.
func (h *host) alarmed(code string) bool {
	s, err := h.TryStatus()
	return err == nil && slices.ContainsFunc(s.Alarms, func(a *apiv1.Alarm) bool { return a.Code == code })
}

// asides returns the damaged stores that the agent set aside.
func (h *host) asides() []string {
	found, _ := filepath.Glob(filepath.Join(h.Data(), "store.damaged-*")) // the pattern is well formed
	return found
}

// equal returns an error unless all hosts show the same, have the same blocks and lack nothing.
func equal(hosts []*host) error { return process.Equal(plain(hosts)...) }

func plain(hosts []*host) (all []*process.Host) {
	for _, h := range hosts {
		all = append(all, h.Host)
	}
	return all
}

// eventually waits until a condition holds and gives the last reason why it does not.
func eventually(limit time.Duration, condition func() error) error {
	return process.Await(limit, 100*time.Millisecond, condition)
}

func exitCode(err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}
