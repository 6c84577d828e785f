package mirror

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
)

// A file that is missing for a moment, while its editor saves it, is never deleted in the source.
func TestReplacedFileIsNotDeleted(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.write("conf", "1")
		b.write("site/a", "1")
		b.write("site/b", "1")
		b.push()
		m := b.mirror()
		m.settle = time.Hour // nothing settles while the test looks
		stop := b.start(m)
		eventually(t, "start", func() bool { return m.Status().State == StateOK })
		if err := errors.Join(os.Remove(b.path("conf")), os.Rename(b.path("site"), b.dir+".old")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "a look at what is missing", func() bool { return m.Status().State == StateSyncing && m.Status().Pending > 0 })
		b.expectSource(map[string]string{"conf": "1", "site/a": "1", "site/b": "1"})
		b.write("conf", "2")
		b.write("site/a", "2")
		stop()
		before := len(b.src.log)
		b.push()
		b.expectSource(map[string]string{"conf": "2", "site/a": "2"})
		if got := writes(b.src.log[before:]); got != "put /p/conf, put /p/site/a, delete /p/site/b" {
			t.Errorf("%s: %s", mode, got)
		}
	}
}

// writes returns the changes in words, those of one write with commas between them.
func writes(log []Change) string {
	var all strings.Builder
	for n, c := range log {
		verb := "put "
		if c.Deleted {
			verb = "delete "
		}
		all.WriteString(verb + c.Path)
		if c.More {
			all.WriteString(", ")
		} else if n < len(log)-1 {
			all.WriteString("; ")
		}
	}
	return all.String()
}

// However many writes a change takes, no name is deleted before all that replaces it is there.
func TestDeletesComeLast(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.opt.MaxDelete = 1
	want := map[string]string{}
	for n := range maxEdits + 10 {
		rel := fmt.Sprintf("%04d", n)
		b.write("old/"+rel, rel)
		want["new/"+rel] = rel
	}
	large := strings.Repeat("x", record.MaxInlineValue+1)
	b.write("old/large", large)
	want["new/large"] = large
	b.push()
	if err := os.Rename(b.path("old"), b.path("new")); err != nil {
		t.Fatal(err)
	}
	before := len(b.src.log)
	b.push()
	if got := b.src.tree(); !maps.Equal(got, want) {
		t.Errorf("%d files in the source, want %d", len(got), len(want))
	}
	deleted := false
	for _, c := range b.src.log[before:] {
		if deleted && !c.Deleted {
			t.Fatalf("%s is put after something was deleted", c.Path)
		}
		deleted = c.Deleted
	}
}

// What is written within a short time is one write, and a file that a program has open waits for its end, with the others.
func TestFilesOfOneMomentAreOneWrite(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.opt.Recheck = time.Hour
		m := b.mirror()
		m.settle = 100 * time.Millisecond
		b.start(m)
		eventually(t, "start", func() bool { return m.Status().State == StateOK })
		f, err := os.Create(b.path("a"))
		if err != nil {
			t.Fatal(err)
		}
		b.write("key", "1")
		for _, half := range []string{"first ", "second"} {
			if _, err := f.WriteString(half); err != nil {
				t.Fatal(err)
			}
			seen := time.Now()
			eventually(t, "a look at settled files", func() bool { return m.Status().LastCheck.Sub(seen) > 2*m.settle })
		}
		b.write("crt", "1")
		if got := b.src.tree(); len(got) > 0 {
			t.Errorf("%s: put while a file was open: %s", mode, show(got))
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		eventually(t, "all are put", func() bool { return len(b.src.tree()) == 3 })
		if got := writes(b.src.log); got != "put /p/a, put /p/crt, put /p/key" || b.src.tree()["a"] != "first second" {
			t.Errorf("%s: %s", mode, got)
		}
	}
}

// The watch knows which files are open, also where the kernel does not answer when it is asked.
func TestWatchKnowsOpenFiles(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModePush)
	b.write("old", "x")
	b.write("logs/skipped", "x")
	b.opt.Exclude = []string{"*.log", "logs"}
	s := b.mirror().newSession(journal.Empty(), forOnce)
	s.watchLocal()
	defer s.local.Close()
	is := func(rel string, open bool) {
		t.Helper()
		eventually(t, rel, func() bool { return s.local.OpenSince(rel).IsZero() != open })
	}
	f, err := os.OpenFile(b.path("old"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	created, err := os.Create(b.path("new"))
	if err != nil {
		t.Fatal(err)
	}
	is("new", true)
	b.write("busy.log", "x")
	b.write("logs/skipped", "y")
	if _, err := f.WriteString("y"); err != nil {
		t.Fatal(err)
	}
	is("old", true)
	if err := os.Rename(b.path("new"), b.path("renamed")); err != nil {
		t.Fatal(err)
	}
	is("new", false)
	if err := errors.Join(f.Close(), created.Close()); err != nil {
		t.Fatal(err)
	}
	is("old", false)
	changed := s.local.Take().Paths
	for _, p := range []string{"busy.log", "logs", "logs/skipped"} {
		if changed[p] {
			t.Errorf("%s is excluded, and wakes the mirror", p)
		}
	}
}
