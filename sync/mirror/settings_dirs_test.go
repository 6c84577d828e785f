package mirror

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"syncagent/sync/trigger"
)

// newDirBench has a mirror with a value, whose directory and its parent are missing.
func newDirBench(t *testing.T) *bench {
	b := newBench(t)
	b.dir = b.path("p")
	b.opt.Dir = b.dir
	b.src.write(put("/p/d/a", "1"))
	return b
}

// takeBack does what a manager does after a refusal, and returns the new directories that stay.
func takeBack(t *testing.T, trial ...*bench) (stay []string) {
	t.Helper()
	var states []StateDir
	for _, b := range trial {
		_, err := StateDir(b.state).Restore()
		must(t, err)
		states = append(states, StateDir(b.state))
	}
	stay, err := RemoveTrialDirs(states)
	must(t, err)
	for _, state := range states {
		must(t, state.DropSavepoint())
	}
	return stay
}

// An empty directory may stop an application. But a container that has mounted it would never see a new one.
func TestDirectoryOfATrialStaysOnlyAfterACommand(t *testing.T) {
	t.Parallel()
	onChange := func(command string) *trigger.Runner {
		return trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: command, Timeout: time.Minute}}})
	}
	refuse := shell("false")
	for name, c := range map[string]struct {
		set   func(*Options)
		stays bool
	}{
		"no commands":         {set: func(*Options) {}},
		"a check passes":      {set: func(o *Options) { o.Check = shell("true") }},
		"a check refuses":     {set: func(o *Options) { o.Check, o.Triggers = refuse, onChange("true") }},
		"the same, rollback":  {set: func(o *Options) { o.Check, o.Trial, o.Probe = refuse, shell("true"), shell("true") }},
		"the same, swap":      {set: func(o *Options) { o.Check, o.Swap = refuse, SwapDirectory }},
		"the same, one file":  {set: func(o *Options) { o.Check, o.Prefix, o.File = refuse, "/p/d", "a" }},
		"on_change":           {set: func(o *Options) { o.Triggers = onChange("true") }, stays: true},
		"on_change fails":     {set: func(o *Options) { o.Triggers = onChange("false") }, stays: true},
		"on_change, rollback": {set: func(o *Options) { o.Trial = refuse }, stays: true},
		"a probe":             {set: func(o *Options) { o.Probe, o.Hold = shell("true"), time.Millisecond }, stays: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newDirBench(t)
			c.set(&b.opt)
			b.tryOut(true)
			named := takeBack(t, b)
			_, noParent := os.Stat(filepath.Dir(b.dir))
			if b.hasRoot() != c.stays || (noParent == nil) != c.stays || slices.Contains(named, b.dir) != c.stays {
				t.Errorf("directory %t, parent %v, named %q", b.hasRoot(), noParent, named)
			}
		})
	}
}

func TestCommandOfAnotherMirrorKeepsOnlyEarlierDirectories(t *testing.T) {
	t.Parallel()
	earlier, commands, later := newDirBench(t), newDirBench(t), newDirBench(t)
	commands.opt.Trial = shell("true")
	for _, b := range []*bench{earlier, commands, later} {
		b.tryOut(true)
	}
	takeBack(t, earlier, commands, later)
	if !earlier.hasRoot() || later.hasRoot() {
		t.Errorf("made before the command: %t; after it: %t", earlier.hasRoot(), later.hasRoot())
	}
}

// A new host repeats a trial, which may then end before its command.
func TestRetryKeepsTheDirectoryOfTheFirstTrial(t *testing.T) {
	t.Parallel()
	b := newDirBench(t)
	b.opt.Trial = shell("false")
	b.tryOut(true)
	takeBack(t, b)
	b.opt.Check = shell("false")
	b.tryOut(true)
	takeBack(t, b)
	if !b.hasRoot() {
		t.Error("the directory is gone")
	}
}

func TestCommandDoesNotKeepADirectoryInThePlaceOfAFile(t *testing.T) {
	t.Parallel()
	b := newDirBench(t)
	b.opt.Prefix, b.opt.Trial = "/typo/p", shell("false")
	b.tryOut(true)
	if named := takeBack(t, b); b.hasRoot() || slices.Contains(named, b.dir) {
		t.Errorf("directory %t, named %q", b.hasRoot(), named)
	}
}

func TestDirectoryOfATrialStaysWithTheFilesOfOthers(t *testing.T) {
	t.Parallel()
	b := newDirBench(t)
	b.tryOut(true)
	b.write("theirs", "1")
	if named := takeBack(t, b); !b.hasRoot() || !slices.Contains(named, b.dir) {
		t.Errorf("directory %t, named %q", b.hasRoot(), named)
	}
}
