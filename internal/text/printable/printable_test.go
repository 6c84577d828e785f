package printable

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"": "",
		"/größe/日本語/שלום\t👩\u200d💻\r\n": "/größe/日本語/שלום\t👩\u200d💻\r\n",
		"\x1b[2Jall is well":            `\u001b[2Jall is well`,
		"\x1b]0;title\a":                `\u001b]0;title\u0007`,
		"failed\rok":                    `failed\u000dok`,
		"a\b\x00\x7f":                   `a\u0008\u0000\u007f`,
		"\u009b2J \x9b2J \ufffd":        `\u009b2J \x9b2J ` + "\ufffd",
		"/a\u202egpj.exe":               `/a\u202egpj.exe`,
		"\u200e\u061c\u2066\u2028":      `\u200e\u061c\u2066\u2028`,
	} {
		if got := Text(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// FuzzText holds that the result is safe, that a stream may be cut anywhere, and that JSON keeps its meaning.
func FuzzText(f *testing.F) {
	for at := range uint(12) {
		f.Add("ä\r\n\u202e💻\x1b\x7f", at)
	}
	f.Add("\xe2\x80\r\xff", uint(2))
	f.Fuzz(func(t *testing.T, s string, at uint) {
		safe := Text(s)
		if !utf8.ValidString(safe) || strings.ContainsFunc(strings.ReplaceAll(safe, "\r\n", ""), func(r rune) bool { return !Is(r) }) {
			t.Errorf("%q is shown as %q", s, safe)
		}
		at %= uint(len(s) + 1)
		whole, rest := Cut(s[:at])
		if got := Text(whole) + Text(rest+s[at:]); got != safe {
			t.Errorf("%q cut at %d: got %q, want %q", s, at, got, safe)
		}
		encoded, _ := json.Marshal(s)
		var decoded string
		if err := json.Unmarshal([]byte(Text(string(encoded))), &decoded); err != nil || utf8.ValidString(s) && decoded != s {
			t.Errorf("%q in JSON: %q, %v", s, decoded, err)
		}
	})
}
