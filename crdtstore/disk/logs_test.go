package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// A full memtable's log is synced once more after the next one was begun: rows of it may be in no table yet.
func TestG1_LogsThatWereFullAreSynced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var synced []string
	l := logs{dir: dir, size: 1 << 20, datasync: func(f *os.File) error {
		synced = append(synced, filepath.Base(f.Name()))
		return nil
	}}
	write := func(n int) { // as badger does
		if err := os.WriteFile(filepath.Join(dir, logName(n)), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(3)
	write(99_999)
	if err := l.open(); err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		begin, remove int
		want          []string
	}{
		{want: []string{"00003.mem", "99999.mem"}}, // of an earlier run
		{want: []string{"99999.mem"}},
		{begin: 100_000, want: []string{"99999.mem", "100000.mem"}},
		{begin: 100_001, remove: 100_000, want: []string{"100000.mem", "100001.mem"}}, // it became a table
		{want: []string{"100001.mem"}},
	} {
		if err := l.prepare(); err != nil {
			t.Fatal(err)
		}
		if step.begin > 0 {
			write(step.begin)
		}
		if step.remove > 0 {
			if err := os.Remove(filepath.Join(dir, logName(step.remove))); err != nil {
				t.Fatal(err)
			}
		}
		synced = nil
		if err := l.sync(); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(synced, step.want) {
			t.Errorf("step %d: synced %q, want %q", i, synced, step.want)
		}
	}
	if err := l.prepare(); err != nil {
		t.Fatal(err)
	}
	if err := l.close(); err != nil {
		t.Fatal(err)
	}
	if left, err := l.list(); err != nil || !slices.Equal(left, []int{3, 99_999, 100_001}) {
		t.Errorf("a closed store has the logs %v, %v", left, err)
	}
}

// After a failed sync nothing may be taken for durable any more, whoever asks next.
func TestG1_FailedSyncIsNotForgotten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, logName(1)), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	lost := errors.New("lost a page")
	answers := []error{nil, lost, nil}
	l := logs{dir: dir, size: 1 << 20, datasync: func(*os.File) error {
		err := answers[0]
		answers = answers[1:]
		return err
	}}
	if err := l.open(); err != nil {
		t.Fatal(err)
	}
	defer l.close() //nolint:errcheck // the disk is lost
	for i, want := range []error{nil, lost, lost} {
		if err := l.sync(); !errors.Is(err, want) {
			t.Errorf("sync %d: %v, want %v", i+1, err, want)
		}
	}
}

// The logs of a real store are found by their names.
func TestLogsOfBadger(t *testing.T) {
	t.Parallel()
	b, err := openBadger(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	var synced []string
	b.logs.datasync = func(f *os.File) error {
		synced = append(synced, filepath.Base(f.Name()))
		return datasync(f)
	}
	for i := range 12 { // 12 MiB: more than a memtable holds
		r := NewRows()
		for j := range 4 {
			r.Set(fmt.Appendf(nil, "%d/%d", i, j), make([]byte, 256<<10))
		}
		if err := b.Commit(r); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			if err := b.Sync(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := b.Sync(); err != nil {
		t.Fatal(err)
	}
	if want := []string{"00001.mem", "00001.mem", "00002.mem"}; !slices.Equal(synced, want) {
		t.Errorf("synced %q, want %q", synced, want)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}
