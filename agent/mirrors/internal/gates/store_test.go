package gates

import (
	"slices"
	"testing"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A write that counts as skipped holds the change for as long as any mirror fails with another part of it.
func TestG14_MirrorWithoutAFileHasSkippedNothingUpToTheLastDelete(t *testing.T) {
	t.Parallel()
	store := mirrortest.LoneStore(t)
	put := func(text string) record.Version { return mirrortest.Write(t, store, mirrortest.PutOp("site", text)) }
	path := mirrortest.PutOp("site", "").Path
	first, second := put("1"), put("2")
	deleted := mirrortest.Write(t, store, crdtstore.Op{Path: path, Delete: true})
	third, fourth := put("3"), put("4")
	files := staging.New(store, record.KeyOf(mirrortest.Key("alone")), func() bool { return true }, staging.OpenTaken(t.TempDir()))
	for name, c := range map[string]struct {
		had, next record.Version
		want      []record.Version
	}{
		"no file":                    {next: fourth, want: []record.Version{third}},
		"no file, before the delete": {next: second, want: []record.Version{first}},
		"a file from before":         {had: first, next: fourth, want: []record.Version{third, deleted, second}},
	} {
		skipped, err := skippedBy(files, []mirror.Planned{{Path: path, Version: c.next, Had: c.had}})
		if err != nil || !slices.EqualFunc(skipped, c.want, func(p mirror.Planned, v record.Version) bool { return p.Version == v }) {
			t.Errorf("%s: got %v and %v, want %v", name, skipped, err, c.want)
		}
	}
}
