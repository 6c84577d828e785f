package mirrorset

import (
	"maps"
	"slices"
	"testing"
	"time"

	"syncagent/agent/api"
	"syncagent/sync/mirror"
)

func TestStoppedServiceAnswersOnlyForItsValues(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ mode, include, want string }{
		{"pull", "/hosts", "/p/hosts"},
		{"both", "/" + mirror.Escape("a*[b], c"), "/p/a*[b], c"},
		{"pull", "hosts", "/p"},
		{"pull", "/*.pem", "/p"},
		{api.ModeTemplate, "", "/p/used"},
	} {
		s, _ := newServices(nil, "", quiet())
		r := report("/etc/hosts", c.mode)
		r.Include = []string{c.include}
		if c.mode == api.ModeTemplate {
			r.Uses = []string{c.want}
		}
		if _, _, err := s.take(r); err != nil {
			t.Fatal(err)
		}
		s.endSilent(time.Now().Add(2 * reportKept))
		if got := setOf(s).Stopped(); len(got) != 1 || got[0].GetPrefix() != c.want {
			t.Errorf("%+v: stopped are %v", c, got)
		}

		b, gone := newKeeperBench(t), s.listed()[0].FullState()
		earlier := gone // as an earlier release has recorded it
		earlier.Guarded = true
		earlier.Value = ""
		b.looks(1, earlier)
		b.looks(1, gone)
		if got := slices.Collect(maps.Keys(b.shownAt)); !slices.Equal(got, []string{c.want}) {
			t.Errorf("%+v: the store keeps %v", c, got)
		}
	}
}
