package config

import (
	"strings"
	"testing"
)

func TestGroupWithoutQuotes(t *testing.T) {
	for _, text := range []string{"@web:\n  mirrors: []\n", "\"@db\": {}\n@web: {}\n", "{@web: {}}"} {
		_, faults := ParseServices([]byte(text))
		if len(faults) != 1 || !strings.Contains(faults[0].Message, "add quotes") {
			t.Errorf("%q: %v", text, faults)
		}
	}
}
