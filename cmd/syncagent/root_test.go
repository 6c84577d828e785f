package main

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"syncagent/cmd/syncagent/internal/cli"
)

// The overview has the usual commands only, so that nobody has to scroll.
func TestOverviewFitsOnOneScreen(t *testing.T) {
	const rows, columns = 40, 80
	var stdout bytes.Buffer
	if code := program().Run(t.Context(), []string{"--help"}, strings.NewReader(""), &stdout, &stdout); code != cli.ExitOK {
		t.Fatalf("exit code %d: %s", code, stdout.String())
	}
	lines := strings.Split(strings.TrimSpace(stdout.String()), "\n")
	if len(lines) < 10 || len(lines) >= rows { // one row is for the prompt
		t.Errorf("%d lines, want 10 to %d", len(lines), rows-1)
	}
	for _, l := range lines {
		if utf8.RuneCountInString(l) > columns {
			t.Errorf("more than %d columns: %s", columns, l)
		}
	}
}
