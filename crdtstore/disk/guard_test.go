package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"syncagent/crdtstore/disk/disktest"
)

// overwrite changes a file in place, so that a mapping of it shows the change.
func overwrite(t *testing.T, name string, at int, data []byte) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(data, int64(at))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// openAndDamaged returns an open DB whose second table is overwritten from the value of row 001 on, and the rows that it had.
func openAndDamaged(t *testing.T, with []byte) (*DB, map[string]string) {
	t.Helper()
	dir := t.TempDir()
	want := twoTables(t, dir)
	db, name := openTestBadger(t, dir), filepath.Join(dir, "000002.sst")
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	overwrite(t, name, bytes.Index(data, []byte(want["row 001"])), with)
	return db, want
}

// TestReadsFailAtADamagedTable: badger would return the older rows of the other table, among them deleted ones.
func TestReadsFailAtADamagedTable(t *testing.T) {
	for name, read := range map[string]func(View) error{
		"get": func(v View) error { _, _, err := v.Get([]byte("row 002")); return err },
		"scan": func(v View) error {
			return v.Scan(nil, nil, false, func(key, _ []byte) (bool, error) { t.Errorf("%s is returned", key); return false, nil })
		},
	} {
		db, _ := openAndDamaged(t, []byte("x"))
		v := db.View()
		readErr := read(v)
		v.Close()
		if commitErr := db.Commit(NewRows()); !errors.Is(readErr, ErrCorrupt) || !errors.Is(commitErr, ErrCorrupt) {
			t.Errorf("%s: %v, and a commit after it: %v", name, readErr, commitErr)
		}
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestMergeDropsNothingBehindDamage: the rows behind a damaged block are left for Recover.
func TestMergeDropsNothingBehindDamage(t *testing.T) {
	for name, with := range map[string][]byte{"a byte": []byte("x"), "the end of a block": bytes.Repeat([]byte{0x7f}, 4096)} {
		db, want := openAndDamaged(t, with)
		merged := make(chan struct{})
		db.merging <- struct{}{}
		go func() {
			_ = db.badger.DropPrefix([]byte("row 003")) // merges even two tables
			<-db.merging
			close(merged)
		}()
		select {
		case <-merged:
			t.Fatalf("%s: a merge may end", name)
		case <-db.Damaged():
		}
		if err := db.Reclaim(t.Context()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: reclaim: %v", name, err)
		}
		image := filepath.Join(t.TempDir(), "store")
		disktest.Copy(t, image, db.dir)
		if got, _ := recovered(t, image, 0); got["row 199"] != want["row 199"] {
			t.Errorf("%s: the last row is %q", name, got["row 199"])
		}
		if err := os.RemoveAll(db.dir); err != nil {
			t.Fatal(err)
		}
		<-merged
		_ = db.Close() // its files are gone
	}
}

// TestSyncedSectorOfALogIsDamage: the same zeros are a power cut if nothing says that they were synced.
func TestSyncedSectorOfALogIsDamage(t *testing.T) {
	for _, synced := range []bool{true, false} {
		db := openTestBadger(t, t.TempDir())
		for i := range 20 {
			r := NewRows()
			r.Set([]byte{'r', byte(i)}, bytes.Repeat([]byte{'x'}, 300))
			err := db.Commit(r)
			if synced || i == 0 {
				err = errors.Join(err, db.Sync())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		log, err := os.ReadFile(filepath.Join(db.dir, logName(1)))
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
		for _, at := range []int{2, 5, 10} {
			dir, image := t.TempDir(), bytes.Clone(log[:16<<10])
			clear(image[at*sector:][:sector])
			if err := os.WriteFile(filepath.Join(dir, logName(1)), image, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := checkLogs(dir); errors.Is(err, ErrCorrupt) != synced {
				t.Errorf("synced %t, sector %d: %v", synced, at, err)
			}
		}
	}
}

// TestOneFlippedBitIsUndone in the rubble of a table and of a log.
func TestOneFlippedBitIsUndone(t *testing.T) {
	dir := t.TempDir()
	rows := twoTables(t, dir)
	table, err := os.ReadFile(filepath.Join(dir, "000002.sst"))
	if err != nil {
		t.Fatal(err)
	}
	db, r := openTestBadger(t, t.TempDir()), NewRows()
	for key, value := range rows {
		r.Set([]byte(key), []byte(value))
	}
	err = db.Commit(r)
	log, readErr := os.ReadFile(filepath.Join(db.dir, logName(1)))
	if err := errors.Join(err, readErr, db.Close()); err != nil {
		t.Fatal(err)
	}
	value := []byte(rows["row 101"])
	for bit := range 8 {
		for _, c := range []struct {
			data    []byte
			salvage func([]byte, func(rowVersion)) Damage
		}{{table, salvageTable}, {log[:32<<10], salvageLog}} {
			data := bytes.Clone(c.data)
			data[bytes.Index(data, value)+50] ^= 1 << bit
			if found := c.salvage(data, func(rowVersion) {}); !bytes.Contains(bytes.Join(found.Rubble, nil), value) {
				t.Errorf("bit %d of %d bytes: the value is not in the rubble", bit, len(data))
			}
		}
	}
}

// TestCloseEndsIfNoFileCanBeMade, as on a disk without inodes: badger tries again without end.
func TestCloseEndsIfNoFileCanBeMade(t *testing.T) {
	db, r := openTestBadger(t, filepath.Join(t.TempDir(), "store")), NewRows()
	r.Set([]byte("row"), []byte("in the log"))
	if err := errors.Join(db.Commit(r), os.Rename(db.dir, db.dir+".away")); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); !errors.Is(err, ErrLeftOpen) {
		t.Errorf("close: %v", err)
	}
	if err := os.Rename(db.dir+".away", db.dir); err != nil {
		t.Fatal(err)
	}
	<-db.closed
}
