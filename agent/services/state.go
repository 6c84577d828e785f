//go:build linux && !client

package services

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/safepath"
)

// StateDir has all that the follower keeps. Only root can enter it. Tests change it.
var StateDir = "/var/lib/syncagent-services"

// publishedDir is the directory of the mirror. It has a file for each group of this host.
func publishedDir() string { return filepath.Join(StateDir, "published") }

const (
	memoryFile    = "memory.json"
	reportFile    = "report.json"
	outputFile    = "output.json"
	followedFile  = "followed.json"
	confirmedFile = "confirmed.json"
)

// memory is what root knows without asking the agent.
type memory struct {
	// Who this host is, as root saw it when it opted in. The key files belong to the agent's user.
	Network     string   `json:"network"`
	Host        string   `json:"host"`
	Invitations []string `json:"invitations,omitempty"`
	Since       int64    `json:"since,omitempty"` // when it opted in, in Unix milliseconds as serials are; 0: under an earlier release
	Name        string   `json:"name,omitempty"`  // the last one that it had in the policy

	Groups  []string `json:"groups,omitempty"`  // at the last look
	Entered int64    `json:"entered,omitempty"` // when it last entered one of them, as Since

	Policy    []byte `json:"policy,omitempty"`    // the newest that was verified
	Handovers []byte `json:"handovers,omitempty"` // that were followed

	// Signed files, all of which were verified.
	Newest  []byte `json:"newest,omitempty"`   // no older one is accepted, even if this one failed
	InForce []byte `json:"in_force,omitempty"` // the last one whose services worked

	// The groups for which that file has worked. It may be stopped for another one, so a host that enters a group waits for that group's
	// copy.
	InForceFor []string `json:"in_force_for,omitempty"`

	// Services have passed their trial; the units follow them.
	Services []Definition `json:"definitions,omitempty"`
	Earlier  []Definition `json:"services,omitempty"` // Services as 0.9.0 has written them; readState moves them there
	Trial    *trial       `json:"trial,omitempty"`    // nil: none is under way
	// Refused is a change within the file in force that has failed its trial, after a clash had ended or the host had returned to a group.
	Refused refusal `json:"refused_change,omitzero"`
	Setback setback `json:"setback,omitzero"`
	// Starting has the units that the follower has yet to start. After a crash they look as if the operator had stopped them.
	Starting []string `json:"starting,omitempty"`

	Mirrored map[string]string `json:"mirrored,omitempty"` // the last prefix of each directory that a group's mirror has kept
	Ended    map[string]string `json:"ended,omitempty"`    // the name of the last service of each destination that has none now
}

// refusal is a change of services that was taken back.
type refusal struct {
	Old []Definition `json:"old,omitempty"` // that have stayed
	New []Definition `json:"new,omitempty"`
}

// report is what the mirror tells the agent besides its own state. Other hosts may see it, so it names no path of a service's prefix,
// and repeats no output.
type report struct {
	NotRun  string `json:"not_run,omitempty"` // why the units do not follow the file in force in full
	Refusal string `json:"refusal,omitempty"` // why the last file was refused
	Checked bool   `json:"checked,omitempty"` // Refusal is a checkError

	Waits *waitError `json:"waits,omitempty"` // why the last trial has not begun; nil: it has
}

// followed names the groups whose copies the mirror takes at present.
type followed struct {
	Groups []string `json:"groups"`
}

// readState reads a file of StateDir. A missing one gives the zero value.
func readState[T memory | report | followed | confirmed | sharedOutput](name string) (state T, err error) {
	text, err := readProtected(filepath.Join(StateDir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return state, nil
	}
	if err != nil {
		return state, err
	}
	if err := json.Unmarshal(text, &state); err != nil {
		return state, fmt.Errorf("%s is damaged; remove it, and run `syncagent services enable`: %w", filepath.Join(StateDir, name), err)
	}
	if m, isMemory := any(&state).(*memory); isMemory && m.Earlier != nil {
		m.Services, m.Earlier = m.Earlier, nil
	}
	return state, nil
}

// writeState writes a file of StateDir, unless it has this content already.
func writeState[T memory | report | followed | confirmed | sharedOutput](name string, state T) error {
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	if old, err := readProtected(filepath.Join(StateDir, name)); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return atomicfile.Write(filepath.Join(StateDir, name), text, 0o600)
}

// readProtected reads a file that says whom root trusts. It refuses one that another user can change.
func readProtected(name string) ([]byte, error) {
	f, err := safepath.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	if how := f.Exposed; how != "" {
		return nil, fmt.Errorf("only root may be able to change %s, but %s", name, how)
	}
	return io.ReadAll(f)
}

// lockState waits until no other process works on the state or the units. Closing the result releases the lock.
func lockState(ctx context.Context) (io.Closer, error) {
	f, err := os.OpenFile(filepath.Join(StateDir, "lock"), os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || !pause.For(ctx, 50*time.Millisecond) {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", StateDir, err), ctx.Err(), f.Close())
		}
	}
}

// InForce returns the file that this host runs; nil if it has never run one. Only root may know.
func InForce() (*Signed, error) {
	m, err := readState[memory](memoryFile)
	return remembered(m.InForce), err
}

// remembered returns a file of the memory; nil for none.
func remembered(value []byte) *Signed {
	s, _ := ParseSigned(value) // it was parsed before it was kept
	return s
}
