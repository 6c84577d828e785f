package mirror

import (
	"context"
	"errors"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/trigger"
)

// mountDisk is a disk on which one place is a mount point, or not any more.
type mountDisk struct {
	fsys.OS
	at      string
	missing bool
}

func (d *mountDisk) MountPoint(path string) string {
	if !d.missing && record.Covers(d.at, path) {
		return d.at
	}
	return "/"
}

// What is gone with a reboot is written again. Below a missing mount nothing is written, nor by a mirror that publishes.
func TestG8_EmptyDirectoryIsFilledUnlessItsMountIsMissing(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(b *bench) error{
		"gone":    func(b *bench) error { return os.RemoveAll(b.dir) },
		"emptied": func(b *bench) error { return errors.Join(os.RemoveAll(b.dir), os.Mkdir(b.dir, 0o755)) },
	} {
		for _, mode := range []Mode{ModePull, ModePush, ModeBoth} {
			for _, missing := range []bool{false, true} {
				b := newBench(t)
				b.opt.Mode, b.opt.Drift = mode, DriftKeep // which is about files that are gone, not about all of them
				if mode != ModePull {
					b.write("d/b", "2")
				} else if name == "emptied" {
					b.opt.Swap = SwapDirectory
				}
				b.src.write(put("/p/a", "1"), put("/p/d/b", "2"))
				d := &mountDisk{at: b.dir}
				once := func() error {
					m := b.twoWay()
					m.disk = d
					return m.Once(context.Background())
				}
				if err := errors.Join(once(), harm(b)); err != nil {
					t.Fatal(err)
				}
				d.missing = missing
				err := once()
				if mode == ModePull && !missing {
					if err != nil {
						t.Errorf("%s: %v", name, err)
					}
					b.expectSeen(map[string]string{"a": "1", "d/b": "2"})
					continue
				}
				if !errors.Is(err, ErrHalted) || missing != strings.Contains(err.Error(), "nothing is mounted at "+b.dir) {
					t.Errorf("%s, mode %s, mount missing %v: error %v", name, mode, missing, err)
				}
				if left := b.treeOrNothing(); len(left) > 0 {
					t.Errorf("%s, mode %s, mount missing %v: %s", name, mode, missing, show(left))
				}
				b.expectSource(map[string]string{"a": "1", "d/b": "2"})
			}
		}
	}
}

// sandboxDisk is read-only, except for one bind mount while that is there.
type sandboxDisk struct{ mountDisk }

func (d *sandboxDisk) ReadOnly(string) bool { return d.missing }

// A deployment copies the directory with its marker, and renames the copy. ReadWritePaths= stays with the old one.
func TestReadOnlyCopyOfTheDirectoryAsksForARestart(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePull, ModeBoth, ModePush} {
		b := pushBench(t, mode)
		b.write("a", "1")
		d := &sandboxDisk{mountDisk{at: b.dir}}
		m := b.twoWay()
		m.disk = d
		if err := m.Once(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.Rename(b.dir, b.dir+".old"), os.CopyFS(b.dir, os.DirFS(b.dir+".old"))); err != nil {
			t.Fatal(err)
		}
		d.missing = true
		err := m.Once(t.Context())
		if mode == ModePush && err != nil || mode != ModePush && rootdir.CauseOf(err) != alarmcode.CauseUnbound {
			t.Errorf("mode %s: error %v", mode, err)
		}
		d.missing = false
		m = b.twoWay()
		m.disk = d
		if err := m.Once(t.Context()); err != nil {
			t.Errorf("mode %s, after the restart: %v", mode, err)
		}
	}
}

func TestResetTakesTheDirectoryAsItIs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		mode        Mode
		steps       string
		dir, source map[string]string
	}{
		{ModePull, "replace /p/a, write /p/b", map[string]string{"a": "1", "b": "1", "mine": "M"}, map[string]string{"a": "1", "b": "1"}},
		{ModePush, "put /p/a, put /p/mine", map[string]string{"a": "here", "mine": "M"}, map[string]string{"a": "here", "b": "1", "mine": "M"}},
		{ModeBoth, "put /p/a, write /p/b, put /p/mine", map[string]string{"a": "here", "b": "1", "mine": "M"}, map[string]string{"a": "here", "b": "1", "mine": "M"}},
	} {
		for _, marker := range []string{"", `{"id":"x","prefix":"/other"}`} {
			b := pushBench(t, c.mode)
			b.write("a", "1")
			b.write("b", "1")
			b.src.write(put("/p/a", "1"), put("/p/b", "1"))
			m := b.twoWay()
			b.start(m)
			eventually(t, "start", func() bool { return m.Status().State == StateOK })
			if m.Reset() {
				t.Error("a mirror that works was reset")
			}
			if err := os.Rename(b.dir, b.dir+".old"); err != nil {
				t.Fatal(err)
			}
			b.write("a", "here")
			b.write("mine", "M")
			if marker != "" {
				b.write(layout.Marker, marker)
			}
			later := time.Now().Add(time.Minute)
			if err := os.Chtimes(b.path("a"), later, later); err != nil {
				t.Fatal(err)
			}
			b.src.write(put("/p/b", "1")) // has it look
			eventually(t, "halted", func() bool { return m.Status().State == StateHalted })
			list, err := m.PreviewReset(t.Context())
			if got := words(list); err != nil || got != c.steps {
				t.Errorf("%s: it would %s (%v)", c.mode, got, err)
			}
			if !m.Reset() {
				t.Error("the halted mirror was not reset")
			}
			eventually(t, "going on", func() bool {
				return maps.Equal(b.treeOrNothing(), c.dir) && maps.Equal(b.src.tree(), c.source)
			})
		}
	}
}

// Triggers that had not seen a change when the journal is begun anew see it afterwards.
func TestStartingOverKeepsWhatTriggersHaveToSee(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	runner := func(args ...string) *trigger.Runner {
		return trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Args: args, Timeout: time.Minute}}})
	}
	b.src.write(put("/p/a", "1"), put("/p/b", "1"))
	b.mustOnce()
	b.opt.Triggers = runner("false")
	b.src.write(del("/p/b"))
	if b.once() == nil {
		t.Fatal("the command did not fail")
	}
	j, err := journal.Open(fsys.OS{}, b.mirror().journalPath, b.opt.Log)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(j.StartOver(), j.Close()); err != nil {
		t.Fatal(err)
	}
	j, err = journal.Open(fsys.OS{}, b.mirror().journalPath, b.opt.Log)
	if err != nil {
		t.Fatal(err)
	}
	if due := j.Due()["t"]; len(due) != 1 || j.FileCount() != 0 || j.Summary().Header.ID != "" {
		t.Errorf("due %v, %d files, header %+v", due, j.FileCount(), j.Summary().Header)
	}
	if err := j.Close(); err != nil {
		t.Error(err)
	}
}

// A preview may be made while the mirror runs, so it uses nothing that only the mirror may use, such as what was rolled back.
func TestPreviewIsApartFromTheMirror(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Trial = []string{"false"}
	b.src.write(put("/p/a", "1"))
	m := b.mirror()
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Fatalf("error %v", err)
	}
	list, err := m.PreviewReset(t.Context())
	if err != nil || words(list) != "write /p/a" {
		t.Errorf("%q, error %v", words(list), err)
	}
}

// A directory in memory, such as /run, has entries of other programs before the mirror starts.
func TestOneFileReturnsAmongForeignEntries(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]bool{"a template": false, "a value": true} {
		b := newBench(t)
		b.opt.File, b.opt.Value = "a", value
		b.src.write(put("/p/a", "1"))
		b.mustOnce()
		must(t, os.Rename(b.dir, b.dir+".before"))
		b.write("cron.pid", "7")
		if err := b.once(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		b.expect(map[string]string{"a": "1", "cron.pid": "7"})
	}
}
