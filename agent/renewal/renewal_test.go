package renewal

import (
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/record"
)

func version(n int) record.Version { return record.Version{HLC: record.HLC(n)} }

func open(dir string) *Table { return Open(dir, slog.New(slog.DiscardHandler)) }

// note notes a version with one byte of content, and returns the first version of its series.
func note(t *Table, n int, content byte) int {
	return int(t.Note("/p", version(n), record.ID{content}, time.Now().Add(time.Minute)).First.HLC)
}

func TestSeries(t *testing.T) {
	const gone, restart = '-', '!'
	type event struct {
		version int
		content byte
		first   int
	}
	for name, events := range map[string][]event{
		"renewals":                 {{1, 'a', 1}, {2, 'a', 1}, {5, 'a', 1}},
		"other bytes":              {{1, 'a', 1}, {2, 'b', 2}, {3, 'b', 2}, {4, 'a', 4}},
		"return after the expiry":  {{1, 'a', 1}, {2, 'a', 1}, {2, gone, 0}, {3, 'a', 3}},
		"reader that is behind":    {{1, 'a', 1}, {4, 'a', 1}, {2, 'a', 1}, {3, 'b', 3}, {3, gone, 0}, {5, 'a', 1}},
		"restart before a renewal": {{1, 'a', 1}, {0, restart, 0}, {2, 'a', 1}},
		"restart after renewals":   {{1, 'a', 1}, {2, 'a', 1}, {3, 'a', 1}, {0, restart, 0}, {9, 'a', 1}},
		"restart after the expiry": {{1, 'a', 1}, {2, 'a', 1}, {2, gone, 0}, {0, restart, 0}, {3, 'a', 3}},
		"restart after a delete":   {{1, 'a', 1}, {2, gone, 0}, {0, restart, 0}, {3, 'a', 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			table := open(dir)
			for _, e := range events {
				switch e.content {
				case gone:
					table.End("/p", version(e.version))
				case restart:
					table = open(dir)
				default:
					if first := note(table, e.version, e.content); first != e.first {
						t.Fatalf("version %d is shown as %d, want %d", e.version, first, e.first)
					}
				}
			}
		})
	}
}

func TestLaterRenewalsWriteNothing(t *testing.T) {
	table := open(t.TempDir())
	note(table, 1, 'a')
	note(table, 2, 'a')
	before, _ := os.ReadFile(table.file.name)
	for n := range 100 {
		note(table, 3+n, 'a')
	}
	if after, _ := os.ReadFile(table.file.name); len(before) == 0 || string(after) != string(before) {
		t.Errorf("the file had %q, and has %q", before, after)
	}
}

func TestEndedSeriesKeepsItsLastRenewalOverARestart(t *testing.T) {
	dir := t.TempDir()
	table := open(dir)
	for n, content := range []byte("aaab") {
		note(table, 1+n, content)
	}
	if s, _ := open(dir).Find("/p", version(1)); s.Last != version(3) || !s.Ended {
		t.Errorf("got %+v", s)
	}
}

func TestTornFileLosesOnlyItsLastLine(t *testing.T) {
	dir := t.TempDir()
	table := open(dir)
	note(table, 1, 'a')
	text, _ := os.ReadFile(table.file.name)
	if err := os.WriteFile(table.file.name, append(text, `{"path":"/q","fi`...), 0o600); err != nil {
		t.Fatal(err)
	}
	table = open(dir)
	if first := note(table, 2, 'a'); first != 1 {
		t.Errorf("shown as %d", first)
	}
	if s, _ := open(dir).Current("/p"); s.Last != version(2) {
		t.Errorf("the line after the torn one is lost: %+v", s)
	}
}

func TestTableForgetsWhatExpiredLongAgo(t *testing.T) {
	table := open(t.TempDir())
	for n := range minAdded {
		path := fmt.Sprint("/", n)
		table.Note(path, version(1), record.ID{}, time.Now().Add(-2*keptFor))
		table.Note(path, version(2), record.ID{}, time.Now().Add(-2*keptFor))
		table.End(path, version(2))
	}
	if len(table.series) > minAdded/2 {
		t.Errorf("%d paths are kept", len(table.series))
	}
}

func TestContentHasModeAndBytes(t *testing.T) {
	seen := map[record.ID]bool{}
	for _, i := range []crdtstore.Item{
		{}, {Mode: 0o600}, {Size: 1, Value: []byte("a")}, {Size: 1, Value: []byte("b")}, {Size: 1 << 20, Chunks: []record.ID{{1}}}, {Size: 1 << 20, Chunks: []record.ID{{2}}},
	} {
		if seen[ContentOf(&i)] {
			t.Errorf("%+v has the content of another item", i)
		}
		seen[ContentOf(&i)] = true
	}
}
