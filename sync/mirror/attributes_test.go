package mirror

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
)

const aclAttribute = "system.posix_acl_access"

// readerACL lets user 12345 read a file of mode 0600.
const readerACL = "\x02\x00\x00\x00\x01\x00\x06\x00\xff\xff\xff\xff\x02\x00\x04\x00\x39\x30\x00\x00\x04\x00\x00\x00\xff\xff\xff\xff" +
	"\x10\x00\x04\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"

func TestReplacedFileKeepsItsExtendedAttributes(t *testing.T) {
	t.Parallel()
	for _, c := range []func(*bench){
		func(*bench) {},
		func(b *bench) { b.opt.Swap = SwapDirectory },
		func(b *bench) { b.opt.Check = []string{"true"} },
	} {
		b := newBench(t)
		c(b)
		b.src.write(putMode("/p/key", "1", 0o600))
		b.mustOnce()
		if err := unix.Setxattr(b.path("key"), aclAttribute, []byte(readerACL), 0); err != nil {
			t.Skip(err)
		}
		if err := unix.Setxattr(b.path("key"), "user.note", []byte("mine"), 0); err != nil {
			t.Skip(err)
		}
		before, _ := os.Stat(b.path("key"))
		b.mustOnce()
		if after, err := os.Stat(b.path("key")); err != nil || !os.SameFile(before, after) {
			t.Errorf("a file was written again for its access control list: %v", err)
		}
		b.src.write(putMode("/p/key", "2", 0o600))
		b.mustOnce()
		value := make([]byte, 100)
		n, err := unix.Getxattr(b.path("key"), aclAttribute, value)
		if err != nil || string(value[:n]) != readerACL {
			t.Errorf("the list is %x, %v", value[:max(n, 0)], err)
		}
		n, err = unix.Getxattr(b.path("key"), "user.note", value)
		if err != nil || string(value[:n]) != "mine" {
			t.Errorf("the attribute is %q, %v", value[:max(n, 0)], err)
		}
	}
}

func TestRewrittenLeftoverDiffersOnlyInItsContent(t *testing.T) {
	t.Parallel()
	for _, list := range []string{"", readerACL} {
		b := newBench(t)
		b.opt.File = "a"
		b.write("a.new", "theirs")
		b.src.write(put("/p/a", "first text"))
		b.opt.FileMode = 0o666 // any usual umask would narrow it
		if list != "" {
			b.opt.FileMode = 0o600
		}
		b.mustOnce()
		if list != "" && unix.Setxattr(b.path("a"), aclAttribute, []byte(list), 0) != nil {
			t.Skip("the file system has no access control lists")
		}
		before, state := b.everything(), StateDir(b.state)
		was, _ := os.Stat(b.path("a"))
		if err := errors.Join(state.Save(false), state.RewriteLeftover([]byte("last text"))); err != nil {
			t.Fatal(err)
		}
		b.expect(map[string]string{"a": "last text", "a.new": "theirs"})
		if is, err := os.Stat(b.path("a")); err != nil || is.Mode() != was.Mode() {
			t.Errorf("the file is %v, want the mode %v: %v", is, was.Mode(), err)
		}
		value := make([]byte, 100)
		if n, _ := unix.Getxattr(b.path("a"), aclAttribute, value); string(value[:max(n, 0)]) != list {
			t.Errorf("the list is %x, want %x", value[:max(n, 0)], list)
		}
		if _, err := state.Restore(); err != nil || !maps.Equal(b.everything(), before) {
			t.Errorf("%v\n got %s\nwant %s", err, show(b.everything()), show(before))
		}
	}
}

// Web servers make ETag and Last-Modified of the modification time.
func TestFilesHaveTheTimeOfTheirVersion(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	for _, check := range [][]string{nil, {"true"}} {
		b := newBench(t)
		b.opt.Check = check
		b.src.hlc = record.HLCFromMilli(at.UnixMilli()) - 1
		b.write("found", "2")
		b.src.write(put("/p/a", "1"), put("/p/found", "2"))
		b.mustOnce()
		for _, name := range []string{"a", "found"} {
			if info, err := os.Stat(b.path(name)); err != nil || !info.ModTime().Equal(at) {
				t.Errorf("%s has %v, %v", name, info.ModTime(), err)
			}
		}
	}
}

// The services have UMask=0077, and give files to other users.
func TestNewRootLetsTheOwnerIn(t *testing.T) {
	b := newBench(t)
	b.opt.Dir = filepath.Join(b.dir, "deep", "er")
	b.src.write(put("/p/a", "1"))
	old := unix.Umask(0o077)
	defer unix.Umask(old)
	b.mustOnce()
	for _, dir := range []string{b.dir, filepath.Join(b.dir, "deep"), b.opt.Dir} {
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 {
			t.Errorf("%s: %v, %v", dir, info.Mode(), err)
		}
	}
}

func TestMarkerIsAComment(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	text, err := os.ReadFile(b.path(layout.Marker))
	if err != nil || !strings.HasPrefix(string(text), "# {") || strings.Count(string(text), "\n") != 1 {
		t.Fatalf("the marker is %q, %v", text, err)
	}
	old := strings.TrimPrefix(string(text), "# ") // as releases up to a336e89 wrote it
	if err := os.WriteFile(b.path(layout.Marker), []byte(old), 0o644); err != nil {
		t.Fatal(err)
	}
	b.mustOnce()
	if now, err := os.ReadFile(b.path(layout.Marker)); err != nil || string(now) != string(text) {
		t.Errorf("an old marker became %q, %v", now, err)
	}
}

// In place of the group's bits, stat shows the mask of the list. Keeping that as the mode would let the group read.
func TestKeptModeGivesTheGroupNothingOfTheList(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	render := func(text string) {
		b.src.write(putMode("/p/a", text, 0o777))
		f := b.src.files["/p/a"]
		f.KeepsMode = true
		b.src.files["/p/a"] = f
		b.mustOnce()
	}
	render("first")
	if unix.Setxattr(b.path("a"), aclAttribute, []byte(readerACL), 0) != nil {
		t.Skip("the file system has no access control lists")
	}
	render("second")
	b.expect(map[string]string{"a": "second"})
	list := make([]byte, 100)
	if n, _ := unix.Getxattr(b.path("a"), aclAttribute, list); string(list[:max(n, 0)]) != readerACL {
		t.Errorf("the list is %x, want %x", list[:max(n, 0)], readerACL)
	}
}
