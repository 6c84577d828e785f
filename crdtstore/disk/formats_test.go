package disk

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"syncagent/crdtstore/disk/disktest"
)

// TestFormatsOfBadger holds that badger still writes the logs, the tables and the MANIFEST as this package reads them. An
// upgrade that changes one of them must fail here, not when a damaged store is to be saved.
func TestFormatsOfBadger(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := openTestBadger(t, dir)
	want := map[string]string{}
	for i := range 300 {
		r := NewRows()
		for j := range 3 {
			key, value := fmt.Sprintf("%03d/%d", i, j), strings.Repeat(fmt.Sprint(i), 1+i*j)
			r.Set([]byte(key), []byte(value))
			want[key] = value
		}
		if err := b.Commit(r); err != nil {
			t.Fatal(err)
		}
	}
	wantRows(t, "log", disktest.Killed(t, dir), want)

	inLog := NewRows()
	inLog.Set([]byte("large"), bytes.Repeat([]byte("x"), valueLogFrom))
	if err := b.Commit(inLog); err != nil {
		t.Fatal(err)
	}
	want["large"] = strings.Repeat("x", valueLogFrom)
	wantRows(t, "value log", disktest.Killed(t, dir), want)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "000001.vlog")); err != nil { // closed: the tables have all other rows
		t.Fatal(err)
	}
	delete(want, "large")
	wantRows(t, "tables", dir, want)
	checkTables(t, dir)
}

// wantRows requires that salvageFile finds exactly these rows, and nothing that it cannot read.
func wantRows(t *testing.T, where, dir string, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	files, err := rowFiles(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		damage, err := salvageFile(name, func(r rowVersion) {
			if _, ok := want[string(r.key)]; ok || !bytes.HasPrefix(r.key, []byte("!badger!")) && string(r.key) != "large" {
				got[string(r.key)] = string(r.value)
			}
		})
		if err != nil || damage.any() {
			t.Errorf("%s: %s is damaged: %v", where, name, err)
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("%s: %d rows of %d are read, or not as they were written", where, len(got), len(want))
	}
}

// checkTables requires that the MANIFEST names the tables, and that each is good as it is and not without its last byte.
func checkTables(t *testing.T, dir string) {
	t.Helper()
	named, err := tablesOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	there, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	slices.Sort(named)
	if err != nil || len(there) == 0 || !slices.Equal(named, there) {
		t.Fatalf("the MANIFEST names %q, there are %q, %v", named, there, err)
	}
	for _, name := range there {
		if err := verifyTable(name); err != nil {
			t.Error(err)
		}
		fi, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(name, fi.Size()-1); err != nil {
			t.Fatal(err)
		}
		if err := verifyTable(name); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a table that was cut off: %v", err)
		}
	}
}
