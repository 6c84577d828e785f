package layout

import (
	"strings"
	"testing"
	"time"
)

func TestNamesThatCannotBeFiles(t *testing.T) {
	t.Parallel()
	for rel, bad := range map[string]bool{
		"": true, ".syncagent": true, ".syncagent-mirror": true, "a/.syncagentx/b": true, "a/../b": true, "a\x00b": true,
		"a/" + strings.Repeat("x", 256): true, "a//b": true,
		"a": false, "a/b": false, ".hidden": false, "..a": false, "x.syncagent": false, strings.Repeat("x", 255): false,
	} {
		if got := CheckName(rel); (got != "") != bad {
			t.Errorf("refuse(%.30q) = %q", rel, got)
		}
	}
}

func TestConflictCopyNames(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	for rel, want := range map[string]string{
		"a/b.conf": "a/b.conflict-h-20260102T030405.006.conf", "a.d/b": "a.d/b.conflict-h-20260102T030405.006",
		".env": ".env.conflict-h-20260102T030405.006",
	} {
		if got := ConflictCopy(rel, "h", at); got != want || OriginalOf(got) != rel {
			t.Errorf("%s: %s, want %s", rel, got, want)
		}
	}
}
