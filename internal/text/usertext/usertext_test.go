package usertext

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func utf16Text(s string, big bool) string {
	var b bytes.Buffer
	for _, u := range utf16.Encode([]rune(s)) {
		low, high := byte(u), byte(u>>8)
		if big {
			low, high = high, low
		}
		b.Write([]byte{low, high})
	}
	return b.String()
}

func TestEveryFormIsTheSameText(t *testing.T) {
	const want = "name: caf\u00e9 \U0001f512\nnext: \"\\r\"\n\nlast"
	crlf := strings.ReplaceAll(want, "\n", "\r\n")
	for name, text := range map[string]string{
		"as it is":      want,
		"CRLF":          crlf,
		"CR":            strings.ReplaceAll(want, "\n", "\r"),
		"mark":          "\ufeff" + want,
		"mark and CRLF": "\ufeff" + crlf,
		"UTF-16LE":      utf16Text("\ufeff"+crlf, false),
		"UTF-16BE":      utf16Text("\ufeff"+crlf, true),
	} {
		got, err := Read(iotest.OneByteReader(strings.NewReader(text)), 1000)
		if err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func TestOtherEncodingsAreRefused(t *testing.T) {
	for text, line := range map[string]string{
		"a\r\ncaf\xe9\r\n":              "line 2:",
		"\ufeffcaf\xe9":                 "line 1:",
		utf16Text("a\nb", false):        "line 1:",
		utf16Text("a\nb", true):         "line 1:",
		"\xff\xfe\x00\x00a\x00\x00\x00": "line 1:", // UTF-32
	} {
		_, err := Read(strings.NewReader(text), 1000)
		if !errors.Is(err, ErrNotText) || !strings.HasPrefix(err.Error(), line) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestTypeset(t *testing.T) {
	for word, want := range map[string]rune{
		"": 0, "-": 0, "web1": 0, "\"web1\"": 0, "caf\u00e9": 0, "a\u00a0b": 0, "a \u201cb\u201d c": 0,
		"\u201cweb1\u201d": '\u201c', "web1\u00a0": '\u00a0', "-\u00a0db1:7424": '\u00a0', "\u2013 \u2018x\u2019": '\u2019', "\u200bx": '\u200b',
	} {
		if r, found := Typeset(word); r != want || found != (want != 0) {
			t.Errorf("%q: %U, %v", word, r, found)
		}
	}
}

func TestWhatIsNoLineEndStays(t *testing.T) {
	for _, text := range []string{"", "a", "\n\n", "\v\f\u0085", "\xff", "\xe9t\xe9", "\x00", strings.Repeat("\nx", 5000)} {
		if got := string(Clean([]byte(text))); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
	long := strings.Repeat("line\r\n", 10000)
	if got := Clean([]byte(long)); string(got) != strings.ReplaceAll(long, "\r", "") {
		t.Errorf("%d of %d bytes", len(got), len(long))
	}
}

func TestLimits(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, []byte("\ufeffabc"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := ReadFile(name, 6); err != nil || string(b) != "abc" {
		t.Errorf("%q, %v", b, err)
	}
	if _, err := ReadFile(name, 5); !errors.Is(err, ErrTooLong) {
		t.Error(err)
	}
	if _, err := Read(iotest.ErrReader(os.ErrClosed), 5); !errors.Is(err, os.ErrClosed) {
		t.Error(err)
	}
}

func TestInvisible(t *testing.T) {
	for word, want := range map[string]rune{"/a b": 0, "/caf\u00e9": 0, "/certs\u00a0": 0xa0, "/ce\u00adrts": 0xad, "\u200b/a": 0x200b} {
		if got, found := Invisible(word); got != want || found != (want != 0) {
			t.Errorf("%q: %U", word, got)
		}
	}
}

func TestPattern(t *testing.T) {
	for path, want := range map[string]string{"/a/b": "", "/a/*.crt": "/a", "/web-*/x": "/", "/a/b?": "/a", "*": "/",
		"/certs/*.example.com": "", "/certs/*.example.com/*.key": "/certs/*.example.com", "*.example.co.uk/tls.crt": ""} {
		above, found := Pattern(path)
		if above != want || found != (want != "") || (CheckPath(path) != nil) != found {
			t.Errorf("%s: %q, %v", path, above, CheckPath(path))
		}
	}
	if CheckPath("/a\u00a0") == nil {
		t.Error("a no-break space is allowed")
	}
}

func TestCheckFile(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "web # 2"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, good := range map[string]bool{
		"web": true, "/etc/ssl/web": true, "a~b": true, "#web": true, "cost$": true, "web # 2": true, "web # 2/below": true,
		"~/web": false, "~": false, "$HOME/web": false, "/srv/${SITE}/web": false, `"web"`: false, "'web'": false, "web # for nginx": false,
	} {
		if err := CheckFile(dir, name); (err == nil) != good {
			t.Errorf("%q: %v", name, err)
		}
	}
}
