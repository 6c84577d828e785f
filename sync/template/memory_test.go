package template

import (
	"maps"
	"os"
	"path/filepath"
	"testing"

	"syncagent/internal/record"
)

func TestMemoryAppendsChanges(t *testing.T) {
	file := filepath.Join(t.TempDir(), "used")
	var m memory
	save := func(now map[string]record.Version) os.FileInfo {
		t.Helper()
		changes := changesOf(m.versions, now)
		m.versions = now
		if err := m.save(file, changes); err != nil {
			t.Fatal(err)
		}
		if got := remembered(file); !maps.Equal(got, now) {
			t.Fatalf("the file has %v, want %v", got, now)
		}
		info, err := os.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	first := save(map[string]record.Version{"/a": {HLC: 1}, "/b": {HLC: 1}, "/c": {HLC: 1}})
	second := save(map[string]record.Version{"/a": {HLC: 1}, "/b": {HLC: 2}, "/d": {HLC: 2}})
	if !os.SameFile(first, second) {
		t.Error("a change has replaced the whole file")
	}

	if err := os.Truncate(file, second.Size()-10); err != nil {
		t.Fatal(err)
	}
	m = memory{versions: remembered(file)}
	if len(m.versions) != 3 || m.versions["/c"].IsZero() {
		t.Errorf("after a torn change the file has %v", m.versions)
	}
	save(map[string]record.Version{"/a": {HLC: 3}})

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	last := save(map[string]record.Version{"/a": {HLC: 3}, "/b": {HLC: 4}})
	m.room = 0
	if os.SameFile(last, save(map[string]record.Version{"/a": {HLC: 5}})) {
		t.Error("the file grows without end")
	}
}
