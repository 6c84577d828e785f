package disk

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/crdtstore/disk/disktest"
)

// twoTables makes a DB whose second table deletes and replaces rows of the first, and returns what it has.
func twoTables(t *testing.T, dir string) map[string]string {
	t.Helper()
	want := map[string]string{}
	for round := range 2 {
		db, err := openBadger(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		r := NewRows()
		for i := range 200 {
			key := fmt.Sprintf("row %03d", i)
			if round == 1 && i%2 == 0 {
				r.Delete([]byte(key))
				delete(want, key)
				continue
			}
			want[key] = fmt.Sprintf("%0100d", 1000*round+i)
			r.Set([]byte(key), []byte(want[key]))
		}
		if err := errors.Join(db.Commit(r), db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	return want
}

func recovered(t *testing.T, dir string, reserve uint64) (map[string]string, Damage) {
	t.Helper()
	db, damage, err := Recover(dir, dir+".new", RecoverOptions{Skip: func([]byte) bool { return false }, Reserve: reserve, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	got, v := map[string]string{}, db.View()
	err = v.Scan(nil, nil, false, func(key, value []byte) (bool, error) { got[string(key)] = string(value); return true, nil })
	v.Close()
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	return got, damage
}

// TestRecoverKeepsTheNewestRows: damage to the index of a table, or to the MANIFEST, costs no row and brings none back.
func TestRecoverKeepsTheNewestRows(t *testing.T) {
	intact := t.TempDir()
	want := twoTables(t, intact)
	want["in the value log"] = strings.Repeat("x", valueLogFrom)
	db, err := openBadger(intact, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	r := NewRows()
	r.Set([]byte("in the value log"), []byte(want["in the value log"]))
	if err := errors.Join(db.Commit(r), db.Close()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file    string
		fromEnd int
		reserve uint64
	}{{"MANIFEST", 1, 0}, {"000002.sst", 1, 0}, {"000002.sst", 6, 0}, {"000002.sst", 60, 0}, {"000002.sst", 60, 1 << 62}} {
		dir := filepath.Join(t.TempDir(), "store")
		disktest.Copy(t, dir, intact)
		data, err := os.ReadFile(filepath.Join(dir, c.file))
		if err == nil {
			data[len(data)-c.fromEnd] ^= 1
			err = os.WriteFile(filepath.Join(dir, c.file), data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // as after a crash
			if got, _ := recovered(t, dir, c.reserve); !maps.Equal(got, want) {
				t.Errorf("%+v: %d rows, want %d", c, len(got), len(want))
			}
		}
	}
}

// TestRecoverTakesNoValueForRows: a value that is a piece of a log or a table stays a value, also where the damage is.
func TestRecoverTakesNoValueForRows(t *testing.T) {
	inner := t.TempDir()
	twoTables(t, inner)
	table, err := os.ReadFile(filepath.Join(inner, "000001.sst"))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "store")
	db, err := openBadger(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	commit := func(key string, value []byte) {
		r := NewRows()
		r.Set([]byte(key), value)
		if err := db.Commit(r); err != nil {
			t.Fatal(err)
		}
	}
	commit("row in the log", []byte("x"))
	log, err := os.ReadFile(filepath.Join(dir, logName(1)))
	if err != nil {
		t.Fatal(err)
	}
	commit("outer", append(table, log[logHead:disktest.Written(log)]...))
	commit("last", nil)
	log, err = os.ReadFile(filepath.Join(dir, logName(1)))
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	outer, err := os.ReadFile(filepath.Join(dir, "000001.sst"))
	if err != nil {
		t.Fatal(err)
	}
	outer[len(outer)-1] ^= 1
	outer[bytes.Index(outer, []byte("outer"))] ^= 1
	salvageTable(outer, func(r rowVersion) {
		if len(r.value) == 100 {
			t.Errorf("%s is taken from a value in a table", r.key)
		}
	})
	log[bytes.Index(log, []byte("outer"))-2] ^= 1 // the size of its value
	var keys []string
	salvageLog(log, func(r rowVersion) { keys = append(keys, string(r.key)) })
	if fmt.Sprint(keys) != "[row in the log last]" {
		t.Errorf("rows of the log: %q", keys)
	}
}
