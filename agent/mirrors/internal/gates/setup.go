package gates

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"time"

	"syncagent/agent/hostlock"
	"syncagent/agent/hostquestion"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

// This file has the limits and settings of waves, and makes the gates of a host.
//
// With waves, a change goes live on a few hosts first, and on the others only after those have run it without an error. Each mirror
// with waves has a gate, at which a change waits for its turn. gate.go describes the gate.

const (
	// AskTimeout is how long a host on a LAN has to answer a question.
	AskTimeout = 3 * time.Second
	// wavesIdle is how often a gate looks at the other hosts when it needs no answer from them, as when no change waits.
	wavesIdle = 5 * time.Second
	// wavesLinger is about how long a direct connection still seems alive after a network partition has begun.
	wavesLinger = 5 * time.Second
	// wavesMargin is the time allowed for commands and questions, on top of the hold, in estimates of how long one step takes.
	wavesMargin = 5 * time.Second
)

// Options are what the gates need of their agent.
type Options struct {
	Store staging.Store
	Locks *hostlock.Locks
	Log   *slog.Logger

	// Mirrors returns all mirrors of the host, whether or not they run.
	Mirrors func() []Mirror
	// AskFiles has them find out how far they are with some versions. It waits for services for a quarter of a second at most.
	AskFiles func(of []progress.PathVersion)

	Network  record.NetworkID
	Peers    func() []p2p.PeerStatus
	Ask      hostquestion.Ask
	CaughtUp <-chan struct{} // is closed when the store has what others wrote while the agent was down, or no member can be reached
	Paused   func() bool     // reports whether all connections are closed on purpose; may be nil
	Relays   Relays          // nil: members are connected or off, and none is slow

	// These make waves cheaper in a large network. They may be nil.
	Connected func() []p2p.PeerStatus
	Near      func(ctx context.Context, members []record.PublicKey) []record.PublicKey
	Key       ed25519.PrivateKey // of this host; it signs passes
}

// Host has what all gates of a host share, and answers the gates of other hosts. It implements hostquestion.Waves.
// Each part is safe for concurrent use.
type Host struct {
	// waveNetwork carries questions to other hosts.
	*waveNetwork
	// memory has what the gates must still know after a restart.
	memory *waveMemory
	// claims lists the writes that each gate keeps back, so that no mirror applies its part of a write without the others.
	claims *claims
}

// New returns the shared parts, and restores the memory from a file.
func New(o Options, file string) *Host {
	memory := openWaveMemory(file, o.Log)
	network := &waveNetwork{Options: o}
	return &Host{waveNetwork: network, memory: memory, claims: restoreClaims(memory)}
}

// asideSuffix is appended to the directory of a mirror to name its second gate. No directory has a zero byte, so the name is unique.
const asideSuffix = "\x00aside"

// NewGate returns the first gate of the mirror in a directory, or nil if its changes wait for nobody.
//
// While a change is stopped, a mirror sets values with a TTL aside and tries them on top of its last good files. They need their own
// waves, and the stopped change must keep what its gate knows. So each mirror has a second gate for them.
func (h *Host) NewGate(dir string, s state.WaveSettings) *Gate {
	if len(s.Steps) == 0 {
		return nil
	}
	wake := pause.NewSignal()
	named := func(dir string) *Gate {
		return &Gate{waveNetwork: h.waveNetwork, memory: h.memory, claims: h.claims, WaveSettings: s, dir: dir, wake: wake}
	}
	g := named(dir)
	g.aside = named(dir + asideSuffix)
	return g
}
