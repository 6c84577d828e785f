package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// pushBench is a bench whose mirror goes the other way.
func pushBench(t *testing.T, mode Mode) *bench {
	b := newBench(t)
	b.src.clock = true
	b.opt.Mode = mode
	return b
}

// twoWay returns a mirror that does not wait for files to be left alone.
func (b *bench) twoWay() *Mirror {
	m := b.mirror()
	m.settle = 0
	return m
}

func (b *bench) push() {
	b.t.Helper()
	if err := b.twoWay().Once(context.Background()); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) expectSource(want map[string]string) {
	b.t.Helper()
	if got := b.src.tree(); !maps.Equal(got, want) {
		b.t.Errorf("source is not as expected:\n got %s\nwant %s", show(got), show(want))
	}
}

func TestPushFollowsTheDirectory(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.src.write(put("/p/theirs", "T"))
	b.write("a", "1")
	b.write("d/b", "2")
	b.write(".syncagent-x/y", "no")
	b.push()
	b.expectSource(map[string]string{"a": "1", "d/b": "2", "theirs": "T"})
	before := len(b.src.log)
	b.push()
	if len(b.src.log) != before {
		t.Error("nothing changed, and it was written")
	}
	b.write("a", "one")
	b.write("c", "3")
	if err := os.RemoveAll(b.path("d")); err != nil {
		t.Fatal(err)
	}
	if got := steps(t, b.twoWay()); got != "put /p/a, put /p/c, delete /p/d/b" {
		t.Error(got)
	}
	b.push()
	b.expectSource(map[string]string{"a": "one", "c": "3", "theirs": "T"})

	// What others change is reported, not overwritten, unless that is asked for.
	b.src.write(put("/p/a", "other"), del("/p/c"))
	err := b.twoWay().Once(context.Background())
	if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "by somebody else") {
		t.Errorf("error %v", err)
	}
	b.expectSource(map[string]string{"a": "other", "theirs": "T"})
	b.opt.Drift = DriftRestore
	b.push()
	b.expectSource(map[string]string{"a": "one", "c": "3", "theirs": "T"})
	if got := b.files()["a"]; got != "one" {
		t.Errorf("a pushing mirror changed a file: %q", got)
	}
}

func TestPushReportsWhatCannotBePut(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("ok", "1")
	b.write("denied", "2")
	b.write("bad\x01name", "3")
	m := b.twoWay()
	if err := m.Once(context.Background()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("error %v", err)
	}
	b.expectSource(map[string]string{"ok": "1"})
	if got := len(m.Status().Problems); got != 2 {
		t.Errorf("%d problems: %v", got, m.Status().Problems)
	}
}

func TestPushOfAnEmptiedDirectoryIsHeld(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	for i := range 30 {
		b.write(fmt.Sprintf("f%d", i), "x")
	}
	b.push()
	for i := range 30 {
		if err := os.Remove(b.path(fmt.Sprintf("f%d", i))); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.twoWay().Once(context.Background()); !errors.Is(err, ErrHeld) {
		t.Errorf("error %v", err)
	}
	if got := len(b.src.tree()); got != 30 {
		t.Errorf("%d paths are left", got)
	}
	if err := os.RemoveAll(b.dir); err != nil {
		t.Fatal(err)
	}
	if err := b.twoWay().Once(context.Background()); !errors.Is(err, ErrHalted) {
		t.Errorf("error %v", err)
	}
}

func TestModeIsPutIfAskedFor(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("a", "1")
	if err := os.Chmod(b.path("a"), 0o755); err != nil {
		t.Fatal(err)
	}
	b.push()
	if got := b.src.files["/p/a"].Mode; got != 0 {
		t.Errorf("mode %o was put unasked", got)
	}
	b.opt.PreserveMode = true
	b.push()
	if err := os.Chmod(b.path("a"), 0o640); err != nil {
		t.Fatal(err)
	}
	b.push()
	if got := b.src.files["/p/a"].Mode; got != 0o640 {
		t.Errorf("mode is %o", got)
	}
}

func TestRunPushesLocalChangesAtOnce(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.opt.Recheck = time.Hour
		m := b.run()
		eventually(t, "start", func() bool { return m.Status().State == StateOK })
		b.write("a", "1")
		b.write("new/dir/b", "2")
		eventually(t, "put", func() bool { return maps.Equal(b.src.tree(), map[string]string{"a": "1", "new/dir/b": "2"}) })
		if err := os.RemoveAll(b.path("new")); err != nil {
			t.Fatal(err)
		}
		b.write("a", "one")
		eventually(t, "changed", func() bool { return maps.Equal(b.src.tree(), map[string]string{"a": "one"}) })
	}
}

// Somebody swaps a directory for a link to a secret place all the time: nothing of it gets into the source, and nothing
// outside is touched.
func TestG8_LinksAreNotFollowedIntoTheSource(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		outside := t.TempDir()
		if err := errors.Join(os.WriteFile(filepath.Join(outside, "f"), []byte("secret"), 0o644), os.MkdirAll(b.path("d"), 0o755)); err != nil {
			t.Fatal(err)
		}
		b.write("d/f", "public")
		stop, stopped := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				default:
				}
				_ = os.Rename(b.path("d"), b.path("real")) // whatever fails fails
				_ = os.Symlink(outside, b.path("d"))
				_ = os.Remove(b.path("d"))
				_ = os.Rename(b.path("real"), b.path("d"))
			}
		}()
		end := time.Now().Add(time.Second)
		for n := 0; time.Now().Before(end); n++ {
			b.src.write(put("/p/d/g", fmt.Sprint(n)))
			if err := b.twoWay().Once(context.Background()); err != nil && !errors.Is(err, ErrIncomplete) {
				t.Logf("%s: %v", mode, err)
			}
		}
		close(stop)
		<-stopped
		for p, h := range b.src.history {
			if slices.Contains(h, "secret") {
				t.Errorf("%s: the secret got to %s", mode, p)
			}
		}
		if left, err := os.ReadDir(outside); err != nil || len(left) != 1 {
			t.Errorf("%s: outside is %v, %v", mode, left, err)
		}
	}
}

func TestFileIsPutWhenItIsLeftAlone(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	m := b.mirror()
	m.settle = 2 * time.Second
	stop := b.start(m)
	eventually(t, "start", func() bool { return m.Status().State == StateOK })
	text := ""
	for i := range 5 {
		text += fmt.Sprint(i)
		b.write("a", text)
		time.Sleep(20 * time.Millisecond) // the pace of the writer
	}
	eventually(t, "put", func() bool { return b.src.tree()["a"] == text })
	stop()
	if h := b.src.history["/p/a"]; len(h) != 1 {
		t.Errorf("parts of the file were put: %q", h)
	}
}

// A host that may write below the prefix and not read there sees nothing of what it has put. It publishes all the same.
func TestHostThatMayNotReadPublishes(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.src.blind = true
	b.write("a", "1")
	b.write("b", "1")
	m := b.twoWay()
	m.o.Recheck = 20 * time.Millisecond
	b.start(m)
	published := func(want map[string]string) {
		t.Helper()
		eventually(t, show(want), func() bool { return maps.Equal(b.src.tree(), want) && m.Status().State == StateOK })
	}
	published(map[string]string{"a": "1", "b": "1"})
	for _, text := range []string{"2", "3"} {
		b.write("a", text)
		published(map[string]string{"a": text, "b": "1"})
	}
	if err := os.Remove(b.path("b")); err != nil {
		t.Fatal(err)
	}
	published(map[string]string{"a": "3"})
}

// Whoever empties a directory is mostly about to fill it again, or has made a mistake. Few as the files are, they are not
// deleted elsewhere before there are new ones or somebody agrees.
func TestEmptiedDirectoryDeletesNothing(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		old := map[string]string{"a": "1", "d/b": "2"}
		empty := func() {
			t.Helper()
			for rel, text := range old {
				b.write(rel, text)
			}
			b.push()
			if err := errors.Join(os.Remove(b.path("a")), os.RemoveAll(b.path("d"))); err != nil {
				t.Fatal(err)
			}
		}
		empty()
		for range 2 {
			if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrHeld) || !strings.Contains(err.Error(), "2, which are all") {
				t.Errorf("%s: %v", mode, err)
			}
			b.expectSource(old)
		}
		b.write("new", "3")
		b.push()
		b.expectSource(map[string]string{"new": "3"})
		if err := os.Remove(b.path("new")); err != nil { // a single file is somebody's decision
			t.Fatal(err)
		}
		b.push()
		b.expectSource(map[string]string{})
		empty()
		m := b.twoWay()
		if err := m.Once(t.Context()); !errors.Is(err, ErrHeld) || m.Confirm(HoldRemovals) != 2 {
			t.Errorf("%s: %v", mode, err)
		}
		if err := m.Once(t.Context()); err != nil {
			t.Error(err)
		}
		b.expectSource(map[string]string{})
	}
}
