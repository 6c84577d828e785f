package config

import (
	"strings"
	"testing"

	"syncagent/internal/text/nesting"
)

func TestTextsThatWouldExhaustMemoryAreRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		strings.Repeat("[", 10_000):                                        nesting.Reason,
		`"@web": {mirrors: [` + strings.Repeat("{},", maxEntries) + "{}]}": "entries",
	} {
		if _, faults := ParseServices([]byte(text)); len(faults) != 1 || faults[0].Line != 1 || !strings.Contains(faults[0].Message, want) {
			t.Errorf("%.20q: %d faults, want one in line 1 with %q", text, len(faults), want)
		}
	}
}
