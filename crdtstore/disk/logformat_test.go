package disk

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"syncagent/crdtstore/disk/disktest"
	"syncagent/internal/test/testkit"
)

// loggedRows returns the files of a DB that was killed after some commits, all of which are in its log, and the log.
func loggedRows(t *testing.T, commits int) (dir, name string, log []byte) {
	t.Helper()
	random := rand.NewChaCha8([32]byte{})
	b := openTestBadger(t, t.TempDir())
	for i := range commits {
		r := NewRows()
		for j := range 5 {
			value := make([]byte, 20<<(2*j))
			_, _ = random.Read(value) // never fails
			r.Set(fmt.Appendf(nil, "%d/%d", i, j), value)
		}
		if err := b.Commit(r); err != nil {
			t.Fatal(err)
		}
	}
	dir = disktest.Killed(t, b.dir)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	name = filepath.Join(dir, logName(1))
	log, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return dir, name, log
}

// TestWhatACrashLeavesInALogIsNoDamage cuts a log off anywhere, and leaves pages behind the place unwritten.
func TestWhatACrashLeavesInALogIsNoDamage(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 1))
	dir, name, log := loggedRows(t, 50)
	end := disktest.Written(log)
	check := func(what string, image []byte, at int) {
		t.Helper()
		if err := os.WriteFile(name, image, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkLogs(dir); err != nil {
			t.Fatalf("%s at %d: %v", what, at, err)
		}
	}
	check("nothing", log, end)
	log = log[:(end/4096+2)*4096] // the rest is zeros
	for range 300 {
		at := logHead + random.IntN(end-logHead)
		image := bytes.Clone(log)
		clear(image[at:])
		check("killed", image, at)
		image = bytes.Clone(log)
		for page := at / 4096; page*4096 < end; page++ {
			if random.IntN(2) == 0 {
				clear(image[page*4096 : (page+1)*4096])
			}
		}
		check("power cut", image, at)
	}
}

// TestFlawInALog holds that a change at any place of a log is noticed.
func TestFlawInALog(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 1))
	dir, name, log := loggedRows(t, 50)
	end := disktest.Written(log)
	log = log[:(end/4096+2)*4096]
	for range 300 {
		at := logHead + random.IntN(end-logHead)
		image := bytes.Clone(log)
		if random.IntN(2) == 0 {
			image[at] ^= 1 << random.IntN(8)
		} else {
			copy(image[at:], bytes.Repeat([]byte{0xff}, 40)) // lengths beyond all bounds
		}
		if err := os.WriteFile(name, image, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkLogs(dir); !errors.Is(err, ErrCorrupt) {
			t.Errorf("at %d of %d: %v", at, end, err)
		}
	}
}

// TestWrongSizeInALogIsDamage: an entry that seems to reach beyond the end of the log looks like one that a kill cut off.
func TestWrongSizeInALogIsDamage(t *testing.T) {
	dir := t.TempDir()
	db, err := openBadger(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"first", "second"} {
		r := NewRows()
		r.Set([]byte(key), bytes.Repeat([]byte{'x'}, 200))
		err = errors.Join(err, db.Commit(r))
	}
	log, readErr := os.ReadFile(filepath.Join(dir, logName(1)))
	if err := errors.Join(err, readErr, db.Close()); err != nil {
		t.Fatal(err)
	}
	log[bytes.Index(log, []byte("first"))-2] ^= 1 << 5
	if cutOff(log, logHead) {
		t.Error("it is taken for the end of the log")
	}
}
