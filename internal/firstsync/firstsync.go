// Package firstsync remembers that a host is new: it has joined with an empty store, so what that store lacks may well exist.
//
// The agent makes the State, the network layer advances it, and the store answers "unknown" while it is pending. A file keeps it
// across restarts. A host without that file is not new, which covers those from a backup and from earlier releases.
//
// Begin, Open, NoteNetwork and End block on the disk.
package firstsync

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"syncagent/internal/sys/atomicfile"
)

// Stage is how far a host is with its first sync. It only grows. Hosts send each other these numbers.
type Stage uint8

// The stages.
const (
	Unknown Stage = iota // of a peer that has not said it yet
	Alone                // it knows of no network, and may come to found one
	Joining              // it knows that a network exists, and lacks its blocks
	Synced               // it has had all blocks of a host in this stage, has founded the network, or was never new
)

// What users are told while the first sync is pending.
const (
	Cause = "this host is new, and has not finished its first sync"
	Hint  = "`syncagent status` says what it waits for; try again when that is over"
)

const (
	fileName = "first-sync"

	// The contents of the file. Any other counts as joining, which is the careful one.
	alone   = "alone\n"
	joining = "joining\n"
)

// State is the first sync of this host. It is safe for concurrent use. A nil State is that of a host that is not new.
type State struct {
	file           string
	stage          atomic.Uint32
	expects        atomic.Bool // see ExpectMembers
	arrived, ended chan struct{}
	mu             sync.Mutex // held while the stage or the file changes
}

// Begin marks a data directory as that of a new host. Call it before the store is made, so that no crash leaves a store without it.
func Begin(dir string) error {
	return atomicfile.Write(filepath.Join(dir, fileName), []byte(alone), 0o600)
}

// Open returns the state in a data directory, or nil if the host is not new.
func Open(dir string) (*State, error) {
	s := &State{file: filepath.Join(dir, fileName), arrived: make(chan struct{}), ended: make(chan struct{})}
	text, err := os.ReadFile(s.file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, err
	case string(text) == alone:
		s.stage.Store(uint32(Alone))
	default:
		s.stage.Store(uint32(Joining))
	}
	return s, nil
}

// Stage returns the stage of this host.
func (s *State) Stage() Stage {
	if s == nil {
		return Synced
	}
	return Stage(s.stage.Load())
}

// Pending reports whether End has yet to be called.
func (s *State) Pending() bool {
	if s == nil {
		return false
	}
	select {
	case <-s.ended:
		return false
	default:
		return true
	}
}

// ExpectMembers says that this host has been in a network with others, so that their silence is no reason to found one. It holds until a restart.
func (s *State) ExpectMembers() { s.expects.Store(true) }

// ExpectsMembers reports whether ExpectMembers was called.
func (s *State) ExpectsMembers() bool { return s != nil && s.expects.Load() }

// NoteNetwork notes that a network exists, so that this host founds none. After an error that holds until a restart.
func (s *State) NoteNetwork() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stage.CompareAndSwap(uint32(Alone), uint32(Joining)) {
		return nil
	}
	return atomicfile.Write(s.file, []byte(joining), 0o600)
}

// Arrive moves the host to Synced if it is in the stage from, and reports whether it was.
func (s *State) Arrive(from Stage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	moved := from != Synced && s.stage.CompareAndSwap(uint32(from), uint32(Synced))
	if moved {
		close(s.arrived)
	}
	return moved
}

// Arrived is closed when the host has reached Synced.
func (s *State) Arrived() <-chan struct{} { return s.arrived }

// End is called once, when the store shows what has arrived and has it on disk. After an error the host is new again at its next start.
func (s *State) End() error {
	defer close(s.ended)
	if err := os.Remove(s.file); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(s.file))
}

// Ended is closed by End.
func (s *State) Ended() <-chan struct{} { return s.ended }

// Outlook is what the network layer knows about the first sync.
type Outlook struct {
	Founding bool     // it is a bootstrap host, or connected to another new one: within seconds it founds the network, or joins one
	Looking  bool     // it has yet to find that out
	Answered bool     // another host is there
	Reached  bool     // another host has taken a handshake, though it may not have admitted this one
	Lines    []string // for people: what the host waits for
}
