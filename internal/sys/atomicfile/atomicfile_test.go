package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantFile(t *testing.T, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(name); err != nil || string(got) != want {
		t.Errorf("%s has %q (%v), want %q", name, got, err, want)
	}
}

func TestWriteReplacesTheFileAsAWhole(t *testing.T) {
	name := filepath.Join(t.TempDir(), "state")
	must(t, Write(name, []byte("the old content"), 0o644))
	must(t, os.Link(name, name+".reader"))
	must(t, Write(name, []byte("new"), 0o600))
	wantFile(t, name, "new")
	wantFile(t, name+".reader", "the old content")
	info, err := os.Stat(name)
	must(t, err)
	if info.Mode() != 0o600 {
		t.Errorf("mode %v, want 0600", info.Mode())
	}
}

func TestWriteDoesNotFollowALinkAtTheTemporaryName(t *testing.T) {
	dir := t.TempDir()
	name, other := filepath.Join(dir, "state"), filepath.Join(dir, "other")
	must(t, os.WriteFile(other, []byte("untouched"), 0o600))
	must(t, os.Symlink(other, name+".new"))
	must(t, Write(name, []byte("new"), 0o600))
	wantFile(t, name, "new")
	wantFile(t, other, "untouched")
}

func TestFailedWriteIsReportedAndLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "state")
	must(t, os.Mkdir(name, 0o700))
	if err := Write(name, []byte("new"), 0o600); err == nil {
		t.Error("a directory was replaced without an error")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the directory has %v (%v), want only what was there", left, err)
	}
}

func TestCreateKeepsAFileThatExists(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "key")
	must(t, Create(name, []byte("first"), 0o666))
	if err := Create(name, []byte("second"), 0o600); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the second file: %v", err)
	}
	wantFile(t, name, "first")
	info, err := os.Stat(name)
	must(t, err)
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 || info.Mode() != 0o666 {
		t.Errorf("the directory has %v (%v), and the file has mode %v", left, err, info.Mode())
	}
}

func TestAbandonedFileReplacesNothing(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "backup")
	must(t, Write(name, []byte("whole"), 0o600))
	f, err := Begin(name)
	must(t, err)
	_, err = f.WriteString("a part")
	must(t, err)
	if err := f.Finish(io.ErrUnexpectedEOF); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("Finish returned %v", err)
	}
	wantFile(t, name, "whole")
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("the directory has %v (%v), want only what was there", left, err)
	}
}
