package mirror

import (
	"os"
	"strings"
	"testing"

	"syncagent/internal/progress"
)

func TestValueThatATrialOfSettingsHasRefusedStaysRefusedAfterItsUndo(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		value    string
		tried    func(*Options)
		staysOut bool
	}{
		"the same commands":  {"500", func(*Options) {}, true},
		"another command":    {"500", func(o *Options) { o.Trial = shell(o.Trial[len(o.Trial)-1] + " # new") }, true},
		"the probe is wrong": {"204", func(o *Options) { o.Probe = []string{"false"} }, false},
		"a command is wrong": {"204", func(o *Options) { o.Trial = []string{"false"} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			loads := s.served + ".loads"
			s.opt.Trial = shell(s.reload + " && cat '" + s.served + "' >>'" + loads + "'")
			s.mustOnce()
			before, state := s.opt, StateDir(s.state)
			c.tried(&s.opt)
			s.src.write(put("/p/a", c.value))
			if got := s.tryOut(false); got.Verdict.Result != progress.ResultRefused {
				t.Fatalf("%+v", got)
			}
			for range 2 { // a crash may repeat it
				must(t, state.KeepRefusals())
				_, err := state.Restore()
				must(t, err)
			}
			must(t, state.DropSavepoint())
			must(t, os.WriteFile(loads, nil, 0o600))
			s.opt = before
			m := s.run()
			if c.staysOut {
				eventually(t, "refused", func() bool { return m.Status().State == StateIncomplete })
				if got, _ := os.ReadFile(loads); strings.Contains(string(got), c.value) {
					t.Errorf("it was loaded again: %s", got)
				}
				c.value = "204"
				s.src.write(put("/p/a", c.value))
			}
			eventually(t, "the good value", func() bool { return m.Status().State == StateOK && s.serves(c.value) })
		})
	}
}
