package mirror

import (
	"os"
	"strings"
	"testing"
	"time"
)

// A bad value is on probe when the next write comes, which has to wait for its turn.
func TestOldFilesAreLoadedAfterAnOvertakenProbeOnlyIfNeeded(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeout time.Duration
		turn    Turn
		want    string // what the site loads after the bad value
	}{
		"it gets its turn":          {time.Hour, Turn{Take: true}, "204"},
		"it is stopped":             {time.Hour, Turn{Held: true}, "200"},
		"the site does not come up": {2 * time.Second, Turn{}, "200"},
	} {
		for _, how := range []string{"trial", "trigger"} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				s := newSite(t)
				loads := s.served + ".loads"
				reload := s.reload + " && cat '" + s.served + "' >>'" + loads + "'"
				if how == "trial" {
					s.opt.Trial = shell(reload)
				} else {
					s.reloadByTrigger(reload)
				}
				s.opt.Waves, s.opt.Timeout = []string{"1", "all"}, c.timeout
				m := s.run()
				decide := func(value string, turn Turn) {
					s.src.write(put("/p/a", value))
					eventually(t, "the change waits", func() bool { return len(m.Snapshot().Waiting()) > 0 })
					m.Decide(Decision{Change: Ruling{About: m.Snapshot().Waiting(), Turn: turn}})
				}
				loaded := func() string {
					text, _ := os.ReadFile(loads)
					return string(text)
				}
				eventually(t, "the site is up", func() bool { return m.Status().State == StateOK && loaded() == "200" })
				decide("500", Turn{Take: true})
				eventually(t, "the bad value", func() bool { return loaded() == "200500" })
				decide("204", c.turn)
				eventually(t, "the next files", func() bool { return loaded() != "200500" })
				if got := strings.TrimPrefix(loaded(), "200500"); got != c.want {
					t.Errorf("the site has loaded %s, want %s", got, c.want)
				}
			})
		}
	}
}
