package state

import (
	"cmp"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/progress"
	"syncagent/sync/wave"
)

// WaveSettings are the settings of a mirror that concern its waves. The agent saves them for mirrors that run in other processes.
type WaveSettings struct {
	// Steps is the setting waves, such as 1, 10%, all: how many hosts may have the change in each step.
	Steps wave.Steps `json:"steps"`
	// Hold is the setting hold: how long a host must run a change without an error before that counts. Zero means DefaultHold.
	Hold time.Duration `json:"hold"`
	// Tests is a sum of the bits TestsMirror to TestsProbe. It says whether this is a mirror or a template, and whether it has a
	// check, a command and a probe. Another host's success counts only if that host tests the change at least as well.
	Tests uint32 `json:"tests"`
	// ShareOutput is the setting share_output: callers on other hosts may see the output of a command that has failed.
	ShareOutput bool `json:"share_output,omitempty"`
	// LockOnly says that the mirror has a restart lock, but no waves of its own. Its gate asks only the hosts that share the lock.
	LockOnly bool `json:"lock_only,omitempty"`
}

// HoldTime returns Hold, or its default.
func (s *WaveSettings) HoldTime() time.Duration { return cmp.Or(s.Hold, DefaultHold) }

// Bits of WaveSettings.Tests.
const (
	TestsMirror   = uint32(progress.TestMirror)
	TestsTemplate = uint32(progress.TestTemplate)
	TestsCheck    = uint32(progress.TestCheck)
	TestsCommand  = uint32(progress.TestCommand)
	TestsProbe    = uint32(progress.TestProbe)
)

// TestsOfMode returns the bit of Tests for a mode.
func TestsOfMode(mode string) uint32 {
	if mode == api.ModeTemplate {
		return TestsTemplate
	}
	return TestsMirror
}

// DefaultHold is the default of WaveSettings.Hold.
const DefaultHold = 10 * time.Second
