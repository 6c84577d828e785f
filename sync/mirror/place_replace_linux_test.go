package mirror

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

// bothOn returns a mirror of mode both on a disk in memory, which takes files for settled at once.
func bothOn(t *testing.T, src *fakeSource, d *crashDisk) *Mirror {
	t.Helper()
	m, err := New(src, Options{Prefix: "/p", Dir: "/m/out", StateDir: "/m/state", Mode: ModeBoth, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	m.disk, m.settle = d, 0
	return m
}

// Somebody edits a file between the look at it and the moment when the mirror puts another in its place, or removes it.
func TestEditInTheLastMomentIsNotLost(t *testing.T) {
	t.Parallel()
	for name, news := range map[string]op{
		"replaced": put("/p/a", "theirs"), "removed": del("/p/a"), "new": put("/p/new", "theirs"),
	} {
		for how, edit := range map[string]func(d *crashDisk, dir *node, name string) error{
			"in place": func(d *crashDisk, dir *node, name string) error {
				return d.put("/m/out", map[string]string{name: "edited"})
			},
			"by a rename": func(d *crashDisk, dir *node, name string) error {
				delete(dir.names, name)
				return d.put("/m/out", map[string]string{name: "edited"})
			},
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				src, d := newFakeSource(), newCrashDisk()
				if err := d.MkdirAll("/m/out", 0o755); err != nil {
					t.Fatal(err)
				}
				m := bothOn(t, src, d)
				src.write(put("/p/a", "1"), put("/p/b", "2"))
				if err := m.Once(t.Context()); err != nil {
					t.Fatal(err)
				}
				src.write(news)
				path := news.path[len("/p/"):]
				edited := false
				d.meddle = func(dir *node, name string) {
					if top, err := d.find("/m/out"); err != nil || dir != top || name != path || edited {
						return
					}
					edited = true
					if err := edit(d, dir, path); err != nil {
						t.Error(err)
					}
				}
				for range 3 {
					if err := m.Once(t.Context()); err != nil && !errors.Is(err, ErrIncomplete) {
						t.Fatal(err)
					}
				}
				if !edited || !slices.Contains(src.history["/p/"+path], "edited") {
					t.Errorf("edited: %t; the source had %q", edited, src.history["/p/"+path])
				}
			})
		}
	}
}

// The same when the process is killed at any operation after that.
func TestEditInTheLastMomentSurvivesACrash(t *testing.T) {
	t.Parallel()
	for name, news := range map[string]op{
		"replaced": put("/p/a", "theirs"), "removed": del("/p/a"), "removed, of another user": del("/p/a"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			single := strings.HasSuffix(name, "user") // fs.protected_hardlinks gives it no second name
			for crash, done := int64(1), false; !done; crash++ {
				src, d := newFakeSource(), newCrashDisk()
				mirror := func() *Mirror { return bothOn(t, src, d) }
				src.write(put("/p/a", "1"), put("/p/b", "2"))
				if err := mirror().Once(t.Context()); err != nil {
					t.Fatal(err)
				}
				src.write(news)
				edited := false
				d.meddle = func(dir *node, name string) {
					if top, err := d.find("/m/out"); err != nil || dir != top || name != "a" || edited {
						return
					}
					edited = true
					if err := d.put("/m/out", map[string]string{"a": "edited"}); err != nil {
						t.Error(err)
					}
					d.stopAt = d.ops.Load() + crash
				}
				_ = mirror().Once(t.Context())
				done = d.ops.Load() < d.stopAt
				d = d.after(nothingIsLost)
				d.single = single
				for range 3 {
					if err := mirror().Once(t.Context()); err != nil && !errors.Is(err, ErrIncomplete) {
						t.Fatal(err)
					}
				}
				if !edited || !slices.Contains(src.history["/p/a"], "edited") {
					t.Errorf("killed %d operations after the edit: the source had %q", crash, src.history["/p/a"])
				}
			}
		})
	}
}

// A directory that the agent may not enter concerns the files in it, and no others.
func TestClosedDirectoryDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	src, d := newFakeSource(), newCrashDisk()
	if err := d.MkdirAll("/m/out", 0o755); err != nil {
		t.Fatal(err)
	}
	m := bothOn(t, src, d)
	src.write(put("/p/a", "1"), put("/p/closed/b", "1"))
	if err := m.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	closed, err := d.find("/m/out/closed")
	if err != nil {
		t.Fatal(err)
	}
	closed.mode = 0
	src.write(put("/p/a", "2"))
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("error %v", err)
	}
	if a, err := d.find("/m/out/a"); err != nil || string(a.data) != "2" {
		t.Errorf("the other file is not up to date (%v)", err)
	}
}
