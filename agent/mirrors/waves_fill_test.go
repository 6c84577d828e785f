package mirrors

import (
	"testing"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
)

func TestG14_NewDirectoryGetsWhatMostHostsRun(t *testing.T) {
	t.Parallel()
	had := record.Version{HLC: 1}
	var current, behind []mirror.Planned = nil, []mirror.Planned{{Path: "/app/site", Had: had}}
	for name, c := range map[string]struct {
		answers [][]mirror.Planned
		want    record.Version // zero: that of the store
	}{
		"one straggler":       {[][]mirror.Planned{behind, current, current}, record.Version{}},
		"only the first host": {[][]mirror.Planned{current, behind, behind}, had},
		"as many of each":     {[][]mirror.Planned{current, behind}, had},
	} {
		if got := commonest(c.answers)["/app/site"]; got != c.want {
			t.Errorf("%s: it gets %v, want %v", name, got, c.want)
		}
	}
}
