package mirror

import (
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"syncagent/internal/progress"
)

// valuelessBench has a mirror whose directory has the name of its prefix.
func valuelessBench(t *testing.T) *bench {
	b := newBench(t)
	b.dir = filepath.Join(filepath.Dir(b.dir), "p")
	b.opt.Dir = b.dir
	return b
}

func (b *bench) hasRoot() bool {
	_, err := os.Lstat(b.dir)
	return err == nil
}

func TestUndecidedMirrorMakesItsDirectoryOnlyForValuesBelowThePrefix(t *testing.T) {
	t.Parallel()
	for path, isValue := range map[string]bool{"/p/a": false, "/p": true} {
		b := valuelessBench(t)
		var called atomic.Bool
		b.opt.OnValue, b.opt.Check = func() { called.Store(true) }, []string{"true"}
		if tried := b.tryOut(true); tried.Verdict.Result != progress.ResultPassed {
			t.Fatalf("%+v", tried)
		}
		must(t, StateDir(b.state).DropSavepoint())
		m := b.run()
		eventually(t, "ok", func() bool { return m.Status().State == StateOK })
		if b.hasRoot() || !m.Snapshot().Filled || !slices.Contains(m.Status().Notes, noteRootless) {
			t.Fatalf("directory %t, %+v", b.hasRoot(), m.Status())
		}
		b.src.write(put(path, "1"))
		eventually(t, "a decision", func() bool { return m.Status().Files == 1 || called.Load() })
		if called.Load() != isValue || b.hasRoot() == isValue || m.Snapshot().Undecided != isValue {
			t.Errorf("%s: OnValue %t, directory %t", path, called.Load(), b.hasRoot())
		}
	}
}

func TestUndecidedPublisherLeavesThePlaceToTheApplication(t *testing.T) {
	t.Parallel()
	for _, isFile := range []bool{false, true} {
		b := valuelessBench(t)
		var called atomic.Bool
		b.opt.OnValue, b.opt.Mode = func() { called.Store(true) }, ModePush
		m := b.run()
		eventually(t, "ok", func() bool { return m.Status().State == StateOK })
		if b.hasRoot() {
			t.Fatal("it has made a directory")
		}
		if isFile {
			must(t, os.WriteFile(b.dir, []byte("1"), 0o600))
			eventually(t, "a single file", called.Load)
			continue
		}
		must(t, os.Mkdir(b.dir, 0o755))
		b.write("a", "1")
		eventually(t, "a published file", func() bool { return m.Status().Files == 1 })
	}
}

func TestEndedMirrorRemovesOnlyADirectoryThatItNeverFilled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before func(*bench)
		stays  bool
	}{
		"restarted":    {before: (*bench).mustOnce},
		"swap":         {before: func(b *bench) { b.opt.Swap = SwapDirectory }},
		"push":         {before: func(b *bench) { b.opt.Mode = ModePush }},
		"was there":    {func(b *bench) { must(t, os.Mkdir(b.dir, 0o755)) }, true},
		"another name": {before: func(b *bench) { b.dir += "q"; b.opt.Dir = b.dir }},
		"foreign file": {func(b *bench) { b.mustOnce(); b.write("mine", "x") }, true},
		"emptied": {func(b *bench) {
			b.mustOnce()
			b.src.write(put("/p/a", "1"))
			b.mustOnce()
			b.src.write(del("/p/a"))
		}, true},
	} {
		b := valuelessBench(t)
		b.opt.MaxDelete = 1
		c.before(b)
		b.mustOnce()
		must(t, EndClaim(b.state, "/p", b.dir))
		if b.hasRoot() != c.stays {
			t.Errorf("%s: directory %t", name, b.hasRoot())
		}
		b.mustOnce() // the service can be made again
	}
}

// A container that has mounted the directory would never see a new one. But without values, it may stand in the place of a file.
func TestRestoreRemovesOnlyADirectoryWithoutValues(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, meanwhile []op
		adjust            func(*Options)
		stays             bool
	}{
		"values":         {before: []op{put("/p/d/a", "1")}, stays: true},
		"refused values": {before: []op{put("/p/a", "1")}, adjust: func(o *Options) { o.Check = []string{"false"} }, stays: true},
		"swap":           {before: []op{put("/p/a", "1")}, adjust: func(o *Options) { o.Swap = SwapDirectory }, stays: true},
		"one file":       {before: []op{put("/p/a", "1")}, adjust: func(o *Options) { o.File = "a" }, stays: true},
		"a typo":         {before: []op{put("/p", "1")}, adjust: func(o *Options) { o.Prefix = "/q" }},
		"late values":    {meanwhile: []op{put("/p/a", "1")}, stays: true},
		"no value":       {},
	} {
		b := newBench(t)
		b.dir = b.path("new/p")
		b.opt.Dir = b.dir
		if c.adjust != nil {
			c.adjust(&b.opt)
		}
		b.src.write(append(c.before, put("/elsewhere", "1"))...)
		b.tryOut(false)
		if c.meanwhile != nil {
			m := b.mirror()
			stop := b.start(m)
			b.src.write(c.meanwhile...)
			eventually(t, "the file", func() bool { return m.Status().Files == 1 })
			stop()
		}
		_, err := StateDir(b.state).Restore()
		_, parent := os.Stat(filepath.Dir(b.dir))
		must(t, err, parent)
		if left, _ := os.ReadDir(b.dir); b.hasRoot() != c.stays || len(left) > 0 {
			t.Errorf("%s: directory %t, with %v", name, b.hasRoot(), left)
		}
	}
}
