package mirrors

import (
	"cmp"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/progress"
	"syncagent/sync/wave"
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

// Bits of waveSettings.Tests.
const (
	testsMirror   = uint32(progress.TestMirror)
	testsTemplate = uint32(progress.TestTemplate)
	testsCheck    = uint32(progress.TestCheck)
	testsCommand  = uint32(progress.TestCommand)
	testsProbe    = uint32(progress.TestProbe)
)

// kindOf returns the bit of Tests for a mode.
func kindOf(mode string) uint32 {
	if mode == api.ModeTemplate {
		return testsTemplate
	}
	return testsMirror
}

// defaultHold is the default of waveSettings.Hold.
const defaultHold = 10 * time.Second
