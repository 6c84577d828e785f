package mirror

import (
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"

	"syncagent/sync/mirror/internal/statedir"
)

func TestNotesOfALaterReleaseOutlastChangesAndTrials(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	path, state := statedir.JournalPath(b.state, b.dir), StateDir(b.state)
	journal := func() string {
		text, err := os.ReadFile(path)
		must(t, err)
		return string(text)
	}
	note := func(record string) {
		sum := crc32.Checksum([]byte(record), crc32.MakeTable(crc32.Castagnoli))
		must(t, os.WriteFile(path, fmt.Appendf(nil, "%s%08x %s\n", journal(), sum, record), 0o600))
	}
	if strings.Contains(journal(), `"notes"`) {
		t.Fatalf("0.10.0 would refuse %s", journal())
	}

	const before, during = `{"notes":{"later":"before the trial"}}`, `{"notes":{"later":null}}`
	note(before)
	b.src.write(put("/p/a", "2"))
	b.mustOnce()
	must(t, state.Save(false))
	note(during)
	_, err := state.Restore()
	must(t, err, state.DropSavepoint())
	b.src.write(put("/p/a", "3"))
	b.mustOnce()

	file, err := os.ReadFile(b.path("a"))
	if string(file) != "3" || !strings.Contains(journal(), before) || strings.Contains(journal(), during) {
		t.Errorf("the file has %q, %v, and the journal %s", file, err, journal())
	}
}
