package shell

import (
	"os/exec"
	"strings"
	"testing"

	"syncagent/internal/text/printable"
)

func TestOrdinaryWordsStayReadable(t *testing.T) {
	for word, want := range map[string]string{
		"/certs/web-1/tls.key": "/certs/web-1/tls.key", "/größe": "/größe", "2026-01-02T03:04:05Z": "2026-01-02T03:04:05Z",
		"/a b": "'/a b'", "/it's": `'/it'\''s'`, "": "''", "a\nb": `'a'$'\n''b'`,
	} {
		if got := Quote(word); got != want {
			t.Errorf("%q: got %s, want %s", word, got, want)
		}
	}
}

func TestShellReadsTheSameWord(t *testing.T) {
	words := []string{"", "/a$(echo x)", "/a`echo x`", "~", "~/a", "=ls", "{a,b}", `\'; echo x; '`, "''", "/a\u202eb", "\x1b[2J", "\xff", "a\r"}
	for c := byte(1); c < 128; c++ {
		if c != '\n' {
			words = append(words, string(c), "/a"+string(c)+"b")
		}
	}
	script := `printf '%s\n'`
	for _, word := range words {
		quoted := Quote(word)
		if printable.Text(quoted) != quoted {
			t.Errorf("%q is quoted as %q, which cannot be shown", word, quoted)
		}
		script += " " + quoted
	}
	sh := exec.Command("sh", "-c", script)
	sh.Dir = t.TempDir()
	out, err := sh.Output()
	if want := strings.Join(words, "\n") + "\n"; err != nil || string(out) != want {
		t.Errorf("%v: got\n%q\nwant\n%q", err, out, want)
	}
}
