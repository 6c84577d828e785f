package yamlscan

import (
	"errors"
	"strings"
	"testing"

	"github.com/goccy/go-yaml/token"
	"go.yaml.in/yaml/v3"

	"syncagent/internal/text/usertext"
)

// valueOf returns the first scalar after the key run.
func valueOf(text string) string {
	found := false
	for _, t := range Tokenize([]byte(text)) {
		isScalar := t.Indicator == token.NotIndicator || t.Indicator == token.QuotedScalarIndicator
		if found && isScalar {
			return t.Value
		}
		found = found || t.Value == "run"
	}
	return ""
}

func TestValuesAreReadAsAnotherParserReadsThem(t *testing.T) {
	for _, value := range []string{
		"rm -rf /a/cache\t/a/tmp",
		"rm \t/a",
		"1\t2",
		"rsync\n  -a /a /b\n    --exclude keep",
		"rsync\n  -a /a /b \n  --exclude keep",
		"rsync\n  -a /a /b # for the shop",
		"rsync\n  -a /a /b\n    # for the shop",
		"\n  rsync\n  -a /a\n\n    /b",
		"rsync\n  -a /a /b\n  --exclude keep",
		"echo a\n    b\n\n  c#d",
		"\techo a\t# b\tc",
		"'a\tb'",
		"\"a\tb\n  -c\n    d\"",
		"|\n  a\tb\n  -c # d\n    e",
		">- # f\n  a\tb\n  -c # d\n    e",
	} {
		text := "# first\nrun: " + value + "\nnext: 1\n"
		var want struct{ Run string }
		if err := yaml.Unmarshal([]byte(text), &want); err != nil {
			t.Fatalf("%q: %v", value, err)
		}
		if got := valueOf(text); got != want.Run {
			t.Errorf("%q is read as %q, want %q", value, got, want.Run)
		}
	}
}

// Other parsers refuse these texts, but users have stored them.
func TestStoredFormsStillLoad(t *testing.T) {
	for value, want := range map[string]string{
		"[http://h/x?y=1]": "http://h/x?y=1",
		"[:7425]":          ":7425",
		`"a\/b"`:           "a/b",
		"[a\tb, c]":        "a\tb",
		"rsync\n  -a /a /b # all\n  # but\n  --exclude keep": "rsync -a /a /b --exclude keep",
	} {
		if got := valueOf("run: " + value + "\n"); got != want {
			t.Errorf("%q is read as %q, want %q", value, got, want)
		}
	}
}

func TestOnlyCommentsMayHaveAnyBytes(t *testing.T) {
	for text, line := range map[string]string{
		"# caf\xe9\x00\na: b # \xff\nc: | # \xe9\n  d\n# \xe9": "",
		"a: b\n  -c # \xe9\n":        "",
		"a: \"\\0 \ufffd\" # \xe9\n": "",
		"# \xe9\na: caf\xe9\n":       "line 2:",
		"a: b#\xe9\n":                "line 1:",
		"a: 'b # \xe9'\n":            "line 1:",
		"a: \"b # \xe9\"\n":          "line 1:",
		"a: |\n  # \xe9\nb: c\n":     "line 2:",
		"a: b\n\xe9: c\n":            "line 2:",
		"#\x00\n\x00a\x00:\x00":      "line 2:",
	} {
		err := CheckText([]byte(text))
		refused := errors.Is(err, usertext.ErrNotText) && strings.HasPrefix(err.Error(), line)
		if refused != (line != "") {
			t.Errorf("%q: %v, want %q", text, err, line)
		}
	}
}
