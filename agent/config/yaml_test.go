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

func TestReadingStopsAfterTwentyFaults(t *testing.T) {
	t.Parallel()
	empty := "[" + strings.Repeat("{},", 1000) + "]"
	for _, text := range []string{
		`"@web": {mirrors: ` + empty + "}", `"@web": {templates: ` + empty + "}", `"@web": {registrations: ` + empty + "}",
		`"@web": {mirrors: [` + strings.Repeat("1,", 1000) + "]}", `"@web": {` + strings.Repeat("a: 1,", 1000) + "}",
		strings.Repeat("a: 1\n", 1000),
	} {
		_, faults := ParseServices([]byte(text))
		if len(faults) > 2*maxFaults {
			t.Errorf("%.30q: %d faults", text, len(faults))
		}
		message := faults.ServicesErr("f").Error()
		if !strings.Contains(message, "more than 20 faults") || strings.Count(message, "\n  [") != maxFaults {
			t.Errorf("%.30q: %.2000s", text, message)
		}
	}
}
