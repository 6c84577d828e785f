package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/agent/config"
)

func TestLogToTheJournalHasPriorities(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "journal"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close() //nolint:errcheck // a test's
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	stat := info.Sys().(*syscall.Stat_t)
	lines := func(stream string) []string {
		t.Helper()
		t.Setenv("JOURNAL_STREAM", stream)
		if err := file.Truncate(0); err != nil {
			t.Fatal(err)
		}
		if _, err := file.Seek(0, 0); err != nil {
			t.Fatal(err)
		}
		log, _, err := NewLogger(file, config.LogConfig{Level: "debug", Format: "auto"})
		if err != nil {
			t.Fatal(err)
		}
		log = log.With("part", "test")
		log.Debug("d")
		log.Info("i")
		log.WithGroup("g").Warn("w", "k", "v")
		log.Error("e")
		text, err := os.ReadFile(file.Name())
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(strings.TrimSpace(string(text)), "\n")
	}
	for i, l := range lines(fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)) {
		if want := []string{"<7>{", "<6>{", "<4>{", "<3>{"}[i]; !strings.HasPrefix(l, want) {
			t.Errorf("line %d is %s, want %s", i, l, want)
		}
	}
	for _, l := range lines("1:2") { // another stream is the journal
		if !strings.HasPrefix(l, "{") {
			t.Errorf("not for the journal: %s", l)
		}
	}
}

func TestLogSpellsOutDirectionMarks(t *testing.T) {
	var out strings.Builder
	log, _, err := NewLogger(&out, config.LogConfig{Level: "info", Format: "json"})
	if err != nil {
		t.Fatal(err)
	}
	log.Info("written", "path", "/a\u202e\u009b")
	if !strings.Contains(out.String(), `"path":"/a\u202e\u009b"`) {
		t.Errorf("%q", &out)
	}
}
