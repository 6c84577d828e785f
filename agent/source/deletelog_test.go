package source

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"testing"

	"syncagent/internal/record"
)

func TestDeleteLogIsBoundedAndSurvivesATornEnd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := newDeleteLog(dir, "/files")
	l.keep = 3
	for i := 1; i <= 21; i++ {
		l.set(fmt.Sprint("/a b/", i), record.Version{HLC: record.HLC(i)})
		l.set("/a b/20", record.Version{})
		if err := l.save(); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.last) > 2*l.keep || l.last["/a b/18"].IsZero() || !l.last["/a b/20"].IsZero() {
		t.Errorf("it remembers %v", l.last)
	}
	text, err := os.ReadFile(l.file)
	if n := bytes.Count(text, []byte("\n")); err != nil || n > 4*l.keep {
		t.Fatalf("the file has %d lines, %v", n, err)
	}
	if err := os.WriteFile(l.file, fmt.Appendf(text, "rubbish\n%s /a", record.Version{HLC: 99}), 0o600); err != nil {
		t.Fatal(err)
	}
	again := newDeleteLog(dir, "/files")
	if err := again.load(); err != nil || !maps.Equal(again.last, l.last) {
		t.Errorf("after a restart it has %v, want %v; %v", again.last, l.last, err)
	}
}
