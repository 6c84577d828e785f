package mirror

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"
	"time"

	"syncagent/internal/conflict"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/tree"
)

// expectSettled checks the mode of the file a and of its value, and that another run writes nothing.
func (b *bench) expectSettled(when, text string, file fs.FileMode, value uint16) {
	b.t.Helper()
	b.expectMode(when, "a", file)
	if f := b.src.files["/p/a"]; f.Mode != value || string(f.value) != text || b.files()["a"] != text {
		b.t.Errorf("%s: the value is %q with mode %04o, the file %q; want %q and %04o", when, f.value, f.Mode, b.files()["a"], text, value)
	}
	writes := len(b.src.log)
	b.push()
	if len(b.src.log) != writes {
		b.t.Errorf("%s: the next run writes again", when)
	}
}

func TestUnpublishedChmodSurvivesAnIncomingVersion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		local, remote, copies string
		check                 bool
	}{
		"an edit":                {local: "1", remote: "2"},
		"an edit with a check":   {local: "1", remote: "2", check: true},
		"the same content":       {local: "1", remote: "1"},
		"an edit that loses too": {local: "mine", remote: "2"},
		"and is copied":          {local: "mine", remote: "2", copies: "here"},
	} {
		b := pushBench(t, ModeBoth)
		b.opt.ConflictCopy = c.copies
		if c.check {
			b.opt.Check = shell("true")
		}
		b.src.write(put("/p/a", "1"))
		b.push()
		b.withMode("a", c.local, 0o640)
		must(t, os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(-time.Minute)))
		b.src.write(put("/p/a", c.remote))
		b.push()
		b.expectSettled(name, c.remote, 0o640, 0o640)
	}
}

func TestRunEndsIfAClosedFileCannotBeReplaced(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(put("/p/a", "1"))
	b.push()
	b.withMode("a", "1", 0o640)
	must(t, os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(-time.Minute)))
	b.src.write(put("/p/a", "2"))
	m, tries := b.twoWay(), 0
	m.disk = refusingDisk{refuses: func(op, _ string) error {
		if op != "exchange" {
			return nil
		}
		tries++
		if tries > 10 { // so the test ends in any case
			return nil
		}
		return syscall.EPERM
	}}
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("the run ends with %v after %d tries", err, tries)
	}
	b.push()
	b.expectSettled("later", "2", 0o640, 0o640)
}

func TestChmodOfAWinnerFollowsNoLinkThatHasTakenItsName(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.withMode("a", "public", 0o644)
	b.withMode("key", "secret", 0o600)
	root, err := fsys.OS{}.OpenDir(b.dir)
	must(t, err)
	files := tree.Of(root)
	defer files.Close()
	seen, err := files.Lstat("a")
	must(t, errors.Join(err, os.Remove(b.path("a")), os.Symlink("key", b.path("a"))))
	if err := files.ChmodObserved("a", seen, 0o640); !errors.Is(err, tree.ErrChanged) {
		t.Errorf("chmod: %v", err)
	}
	b.expectMode("afterwards", "key", 0o600)
}

func TestChmodThatChangedNoValueDoesNotUndoItsOpening(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(putMode("/p/a", "1", 0o600))
	b.push()
	b.withMode("a", "2", 0o644) // the value stays private
	b.push()
	must(t, os.Chmod(b.path("a"), 0o600))
	b.push()
	b.src.write(putMode("/p/a", "2", 0o644))
	b.push()
	b.expectSettled("opened", "2", 0o644, 0o644)
}

func TestPrivateLoserClosesTheWinner(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		loser, winner, value uint16
		file                 fs.FileMode
	}{
		"no mode":        {loser: 0o640, value: 0o640, file: 0o640},
		"a script":       {loser: 0o750, winner: 0o755, value: 0o750, file: 0o750},
		"a named mode":   {loser: 0o600, winner: 0o644, value: 0o644, file: 0o644},
		"a private one":  {loser: 0o600, winner: 0o640, value: 0o640, file: 0o640},
		"a public loser": {loser: 0o444, file: 0o644},
	} {
		for _, copies := range []string{"", "here"} {
			b := pushBench(t, ModeBoth)
			b.opt.ConflictCopy = copies
			loser := b.src.write(putMode("/p/a", "theirs", c.loser))
			b.src.write(del("/p/a")) // so the winner does not inherit the mode
			b.src.write(putMode("/p/a", "mine", c.winner))
			b.push()
			open := []conflict.Conflict{{Path: "/p/a", Other: loser, Host: "there"}}
			b.opt.Conflicts = func(_ context.Context, r conflict.Request) ([]conflict.Conflict, error) {
				if len(r.Saved) > 0 {
					open = nil
				}
				return open, nil
			}
			b.push()
			b.expectSettled(name, "mine", c.file, c.value)
		}
	}
}
