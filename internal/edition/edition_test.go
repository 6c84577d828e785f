package edition

import (
	"strings"
	"testing"
)

func TestAfter(t *testing.T) {
	for text, want := range map[string]string{
		"a":                         "a\n# edition 3 7\n",
		"a\r\nb\r":                  "a\r\nb\r\n# edition 3 7\r\n",
		"a\n# edition 1 2 \r\nb\n":  "a\nb\n# edition 3 7\n",
		"a\n# edition 1 2":          "a\n# edition 3 7\n",
		"# edition of the manual\n": "# edition of the manual\n# edition 3 7\n",
	} {
		marked := string(Mark{Text: Text{Serial: 7}, Edition: 3}.After([]byte(text)))
		if got := marked[:strings.LastIndex(marked, "# edition")]; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestHas(t *testing.T) {
	for _, c := range []struct {
		name, text string
		edition    uint64
		want       bool
	}{
		{"its own", "# edition 3 7\n", 3, true},
		{"another", "# edition 3 7\n", 0, false},
		{"from before the upgrade", "a\n", 0, true},
		{"copied by a command of 0.9.0", "# edition 3 6\n", 3, false},
	} {
		if got := Has([]byte(c.text), 7, c.edition); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
