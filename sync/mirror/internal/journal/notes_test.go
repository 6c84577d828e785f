package journal

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
)

// goldenNotes is what the records of testdata/notes.journal add up to.
var goldenNotes = map[string]string{
	"flag": "false", "Flag": `[null,"ü"]`, "replaced": `{"b":3}`, "digits": "18446744073709551617.10", "empty": "{}",
}

// copyGolden returns the path of a copy of that journal, without its last bytes.
func copyGolden(t *testing.T, cut int) string {
	t.Helper()
	text, err := os.ReadFile("testdata/notes.journal")
	path := filepath.Join(t.TempDir(), "j")
	if err := errors.Join(err, os.WriteFile(path, text[:len(text)-cut], 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func notesOnDisk(t *testing.T, path string) map[string]string {
	t.Helper()
	j, err := Peek(fsys.OS{}, path)
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{}
	for name, value := range j.state.notes {
		texts[name] = string(value)
	}
	return texts
}

func TestNotesOfALaterReleaseStay(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(*Journal) error{
		"open":               func(*Journal) error { return nil },
		"append":             func(j *Journal) error { return j.Append(Record{Made: []string{"other"}}) },
		"rewrite":            (*Journal).rewrite,
		"start over":         (*Journal).StartOver,
		"start in a new dir": (*Journal).StartInNewDir,
		"start a refill":     (*Journal).StartRefill,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := copyGolden(t, 0)
			j := openTestJournal(t, path)
			if !j.MadeDir("sub") {
				t.Error("the field beside the notes is lost")
			}
			if err := errors.Join(use(j), j.Close()); err != nil {
				t.Fatal(err)
			}
			if got := notesOnDisk(t, path); !maps.Equal(got, goldenNotes) {
				t.Errorf("got %v", got)
			}
		})
	}
}

func TestTornRecordChangesNoNote(t *testing.T) {
	t.Parallel()
	got := notesOnDisk(t, copyGolden(t, 3))
	if got["gone"] != `"soon"` || got["replaced"] != `{"a":1,"b":2}` {
		t.Errorf("got %v", got)
	}
}

// 0.10.0 refuses a journal with the field, even if that is empty.
func TestJournalWithoutNotesLacksTheField(t *testing.T) {
	t.Parallel()
	path := copyGolden(t, 0)
	j := openTestJournal(t, path)
	removals := notes{}
	for name := range goldenNotes {
		removals[name] = []byte("null")
	}
	if err := errors.Join(j.Append(Record{Notes: removals}), j.rewrite(), j.Append(Record{Made: []string{"other"}}), j.Close()); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil || bytes.Contains(text, []byte("notes")) {
		t.Errorf("got %s, %v", text, err)
	}
}
