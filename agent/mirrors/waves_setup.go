package mirrors

import (
	"cmp"
	"time"

	"syncagent/agent/hostlock"
	"syncagent/internal/sys/pause"
	"syncagent/sync/wave"
)

// This file has the limits and settings of waves, and makes the gates of a host.
//
// With waves, a change goes live on a few hosts first, and on the others only after those have run it without an error. Each mirror
// with waves has a gate, at which a change waits for its turn. waves.go describes the gate.

const (
	// defaultHold is the default of waveSettings.Hold.
	defaultHold = 10 * time.Second
	// wavesAsked is how long a host on a LAN has to answer a question.
	wavesAsked = 3 * time.Second
	// wavesIdle is how often a gate looks at the other hosts when it needs no answer from them, as when no change waits.
	wavesIdle = 5 * time.Second
	// wavesLinger is about how long a direct connection still seems alive after a network partition has begun.
	wavesLinger = 5 * time.Second
	// wavesMargin is the time allowed for commands and questions, on top of the hold, in estimates of how long one step takes.
	wavesMargin = 5 * time.Second
	// wavesPaths is the most paths in one question to a host. A larger change takes several questions.
	wavesPaths = 256
	// maxWaveText is the most bytes of a reason, or of a command's output, that pass between hosts.
	maxWaveText = 300
)

// waveSettings are the settings of a mirror that concern its waves. The agent saves them for mirrors that run in other processes.
type waveSettings struct {
	// Steps is the setting waves, such as 1, 10%, all: how many hosts may have the change in each step.
	Steps wave.Steps `json:"steps"`
	// Hold is the setting hold: how long a host must run a change without an error before that counts. Zero means defaultHold.
	Hold time.Duration `json:"hold"`
	// Tests is a sum of the bits testsMirror to testsProbe. It says whether this is a mirror or a template, and whether it has a
	// check, a command and a probe. Another host's success counts only if that host tests the change at least as well.
	Tests uint32 `json:"tests"`
	// ShareOutput is the setting share_output: callers on other hosts may see the output of a command that has failed.
	ShareOutput bool `json:"share_output,omitempty"`
	// LockOnly says that the mirror has a restart lock, but no waves of its own. Its gate asks only the hosts that share the lock.
	LockOnly bool `json:"lock_only,omitempty"`
}

// hold returns Hold, or its default.
func (s *waveSettings) hold() time.Duration { return cmp.Or(s.Hold, defaultHold) }

// waves has what all gates of a host share. Each part is safe for concurrent use.
type waves struct {
	// waveNetwork carries questions to other hosts.
	*waveNetwork
	// memory has what the gates must still know after a restart.
	memory *waveMemory
	// claims lists the writes that each gate keeps back, so that no mirror applies its part of a write without the others.
	claims *claims
	// locks are the restart locks of the host. NewSet sets them.
	locks *hostlock.Locks
}

// newWaves returns the shared parts, and restores the memory from a file.
func newWaves(o Options, file string) *waves {
	memory := openWaveMemory(file, o.Log)
	network := &waveNetwork{Options: o}
	return &waves{waveNetwork: network, memory: memory, claims: restoreClaims(memory)}
}

// asideSuffix is appended to the directory of a mirror to name its second gate. No directory has a zero byte, so the name is unique.
const asideSuffix = "\x00aside"

// newGate returns the first gate of the mirror in a directory, or nil if its changes wait for nobody.
//
// While a change is stopped, a mirror sets values with a TTL aside and tries them on top of its last good files. They need their own
// waves, and the stopped change must keep what its gate knows. So each mirror has a second gate for them.
func (w *waves) newGate(dir string, s waveSettings) *waveGate {
	if len(s.Steps) == 0 {
		return nil
	}
	wake := pause.NewSignal()
	named := func(dir string) *waveGate {
		return &waveGate{waveNetwork: w.waveNetwork, memory: w.memory, claims: w.claims, locks: w.locks, waveSettings: s, dir: dir, wake: wake}
	}
	g := named(dir)
	g.aside = named(dir + asideSuffix)
	return g
}
