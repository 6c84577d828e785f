package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/test/process"
)

// The store cannot notice these conflicts: it has the other host's changes before the mirror publishes its own.
func TestConflictsWhileTheMirrorIsOff(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	f := process.StartFleet(t, []string{"ann / rw", "bob / rw"}, "ann", "bob")
	ann, bob := f.Hosts[0], f.Hosts[1]
	dir := filepath.Join(process.TempDir(t), "files")
	mirror := []string{"mirror", "/app", dir, "--mode", "both", "--once", "--state-dir", dir + "-state"}
	ann.MustBatch(map[string]string{"/app/wins": "0", "/app/loses": "0", "/app/removed": "0", "/app/revived": "0", "/app/repeated": "0"})
	f.Converge()
	bob.Must(mirror...)
	ann.MustBatch(map[string]string{"/app/wins": "ann", "/app/loses": "ann", "/app/removed": "ann", "/app/repeated": "0"})
	ann.Must("rm", "/app/revived")
	f.Converge()
	edit := func(name string, at time.Time) error {
		file := filepath.Join(dir, name)
		return errors.Join(os.WriteFile(file, []byte("bob"), 0o644), os.Chtimes(file, at, at))
	}
	now := time.Now()
	err := errors.Join(edit("wins", now), edit("loses", now.Add(-time.Hour)), edit("revived", now), edit("repeated", now), os.Remove(filepath.Join(dir, "removed")))
	if err != nil {
		t.Fatal(err)
	}
	bob.Must(mirror...)
	bob.Must(mirror...)

	want := map[string]string{"wins": "ann", "loses": "bob", "removed": "", "revived": ""} // the texts that are kept
	for _, n := range bob.Status().GetNotices() {
		name := reportedName.FindStringSubmatch(n.GetMessage())
		if name == nil {
			continue
		}
		var kept []byte
		if file := keptFile.FindStringSubmatch(n.GetHint()); file != nil {
			kept, _ = os.ReadFile(file[1])
		}
		if text, expected := want[name[1]]; !expected || text != string(kept) {
			t.Errorf("%v, with the text %q", n, kept)
		}
		delete(want, name[1])
	}
	if len(want) > 0 {
		t.Errorf("not reported: %q", want)
	}
}
