package convert

import (
	"runtime"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

func TestWholeInputsAreRefusedByTheirMemory(t *testing.T) {
	testkit.Slow(t)
	ballast := make([]byte, maxLive-48<<20) // it counts as in use, but its pages are never touched
	fill := func(begin, item, end string) string {
		return begin + strings.Repeat(item, (4<<20)/len(item)) + end
	}
	for _, c := range []struct {
		name, format, text string
		refused            bool
	}{
		{"a long list", "yaml", fill("a: [", "1,", "1]"), true},
		{"a long list in JSON", "yaml", fill(`{"a": [`, "1,", "1]}"), true},
		{"empty objects", "kubernetes", fill(`{"kind": "SecretList", "items": [`, "{},", "{}]}"), true},
		{"a text that looks like a list", "yaml", fill("a: |\n", "  - [1,1]\n", ""), false},
	} {
		runtime.GC() // it forgets the case before
		err := Read(strings.NewReader(c.text), c.format, func(*Value) error { return nil })
		if (c.refused && err != errMemory) || (!c.refused && err != nil) { //nolint:errorlint // errors.Is matches every error of an input
			t.Errorf("%s: got %v, want a refusal: %t", c.name, err, c.refused)
		}
	}
	runtime.KeepAlive(ballast)
	runtime.GC()
}
