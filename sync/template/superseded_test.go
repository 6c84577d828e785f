package template

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func TestSupersededValuesAreKeptWhileTheGoodTextNeedsThem(t *testing.T) {
	t.Parallel()
	v := record.Version{HLC: 1, Write: record.ID{1}}
	before, good := &rendering{read: map[string]Value{}}, mirror.Values{}
	for _, value := range []Value{{Path: "/plain"}, {Path: "/secret", Mode: 0o600}, {Path: "/leased", Expires: true}, {Path: "/over", Mode: 0o600, Expires: true}} {
		value.Version = v
		before.read[value.Path], good[value.Path] = value, v
	}
	memory := filepath.Join(t.TempDir(), "memory")
	all := openSuperseded(memory)
	want := func(when string, paths ...string) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(all.usable(&rendering{}))); !slices.Equal(got, paths) {
			t.Errorf("%s: %q, want %q", when, got, paths)
		}
	}
	restart := func() {
		if err := all.save(); err != nil {
			t.Fatal(err)
		}
		all = openSuperseded(memory)
	}
	all.update(mirror.GoodText{MadeOf: good.String()}, before, &rendering{})
	want("without expiries", "/leased", "/plain", "/secret")
	until := time.Now().Add(time.Hour)
	all.withExpiries(good, map[string]mirror.Lifetime{"/leased": {Expires: until}, "/over": {Expires: time.Now()}})
	want("with expiries", "/leased", "/plain", "/secret")
	restart()
	want("after a restart", "/leased", "/plain")
	if got := all.withExpiries(good, nil)["/leased"].Expires; !got.Equal(until) {
		t.Errorf("a value that the store has dropped expires at %v", got)
	}
	all.update(mirror.GoodText{MadeOf: mirror.Values{}.String()}, before, before)
	restart()
	want("after another text has passed")
}
