package statefile

import (
	"os"
	"path/filepath"
	"testing"
)

type counts struct {
	A int `json:"a,omitempty"`
	B int `json:"b,omitempty"`
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLoad(t *testing.T) {
	for _, c := range []struct {
		name, text string // no text: no file
		want       counts
		fails      bool
	}{
		{"missing", "", counts{}, false},
		{"whole", `{"a":1,"b":2}`, counts{1, 2}, false},
		{"of a later release", `{"a":1,"c":3}`, counts{A: 1}, false},
		{"cut", `{"a":1,"b`, counts{}, true},
		{"with a wrong type", `{"a":"x","b":2}`, counts{B: 2}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := At[counts](filepath.Join(t.TempDir(), "f.json"))
			if c.text != "" {
				must(t, os.WriteFile(f.Name(), []byte(c.text), 0o600))
			}
			got, err := f.Load()
			if got != c.want || (err != nil) != c.fails {
				t.Errorf("got %v, %v", got, err)
			}
		})
	}
}

func TestSaveWritesPlainPrivateJSON(t *testing.T) {
	f := At[counts](filepath.Join(t.TempDir(), "f.json"))
	must(t, f.Save(counts{1, 2}))
	text, err := os.ReadFile(f.Name())
	must(t, err)
	info, err := os.Stat(f.Name())
	must(t, err)
	if string(text) != `{"a":1,"b":2}` || info.Mode() != 0o600 {
		t.Errorf("got %q with mode %v", text, info.Mode())
	}
}

func TestSaveWritesOnlyChanges(t *testing.T) {
	f := At[counts](filepath.Join(t.TempDir(), "f.json"))
	writes := func(v counts) bool {
		_ = os.Remove(f.Name())
		must(t, f.Save(v))
		_, err := os.Stat(f.Name())
		return err == nil
	}
	_, err := f.Load()
	must(t, err)
	if writes(counts{}) {
		t.Error("the zero value has created the file")
	}
	if !writes(counts{A: 1}) || writes(counts{A: 1}) || !writes(counts{}) || !writes(counts{A: 2}) {
		t.Error("a change must be written once")
	}
	f = At[counts](f.Name())
	_, err = f.Load()
	must(t, err)
	if writes(counts{A: 2}) {
		t.Error("the loaded value was written again")
	}
}

func TestFailedSaveIsLoggedOnceAndRepeated(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	f := At[counts](filepath.Join(dir, "f.json"))
	lines := 0
	save := func(v counts) { f.SaveOrLog(v, func(string, ...any) { lines++ }, "not saved") }
	save(counts{A: 1})
	save(counts{A: 1})
	if lines != 1 || !f.Unsaved() {
		t.Errorf("after two failures: %d lines, unsaved is %v", lines, f.Unsaved())
	}

	must(t, os.Mkdir(dir, 0o700))
	save(counts{A: 1})
	got, err := f.Load()
	if got.A != 1 || err != nil || f.Unsaved() {
		t.Errorf("after the repair: %v, %v, unsaved is %v", got, err, f.Unsaved())
	}

	must(t, os.RemoveAll(dir))
	save(counts{A: 2})
	if lines != 2 {
		t.Errorf("after a new failure: %d lines", lines)
	}
}

func TestZeroFileKeepsNothing(t *testing.T) {
	var f File[counts]
	must(t, f.Save(counts{A: 1}))
	got, err := f.Load()
	if got != (counts{}) || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
}
