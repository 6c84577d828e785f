package nesting

import (
	"errors"
	"strings"
	"testing"
)

func isRefusal(err error) bool {
	_, refused := errors.AsType[*Error](err)
	return refused
}

func TestYAML(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("k", 30_000)
	list := "[" + strings.Repeat("1,", 10_000) + "]"
	for _, text := range []string{
		strings.Repeat("[", 10_000), strings.Repeat("{a: ", 10_000), strings.Repeat("- ", 10_000), strings.Repeat("? ", 10_000),
		strings.Repeat("a: 1\n", maxKeys+1), strings.Repeat("a:\n- b: 1\n", maxKeys+1), strings.Repeat("? a\n", maxKeys+1),
		strings.Repeat(`["]",`, 10_000), strings.Repeat("a: !t\n", 10_000),
		long + ": " + list, long + ":\n" + strings.Repeat("- 1\n", 10_000), "? " + long + "\n: " + list, "&a " + long + ":\n  b: " + list,
	} {
		if _, err := ParseYAML([]byte(text)); !isRefusal(err) {
			t.Errorf("%.20q was not refused", text)
		}
	}
	for _, text := range []string{
		"mirrors:\n" + strings.Repeat("- prefix: /a\n  include: [a, b]\n  exclude:\n  - c\n", 2000),
		strings.Repeat("a: 1\n", maxKeys), strings.Repeat("- a: 1\n  b: 1\n", maxKeys+1),
		`{"mirrors": [` + strings.Repeat(`{"prefix": "/a", "include": ["a"]},`, 2000) + "{}]}",
		"policy: |\n  " + strings.Repeat("[", 10_000) + "\nname: '" + long + "'\nbootstrap: " + list,
	} {
		if _, err := ParseYAML([]byte(text)); err != nil {
			t.Errorf("%.20q: %.100v", text, err)
		}
	}
}

func TestHCLAndTOML(t *testing.T) {
	t.Parallel()
	brackets := strings.Repeat("[{ a ", 10_000)
	for text, want := range map[string]bool{
		"a = " + strings.Repeat("[", 20_000):                                      true,
		strings.Repeat("[", 20_000):                                               true,
		strings.Repeat("a {", 10_000):                                             true,
		strings.Repeat("a\n", 10_000) + "{}":                                      true,
		strings.Repeat(`{"]":`, 10_000):                                           true,
		strings.Repeat("a.", 10_000) + "a = 1":                                    true,
		"[" + strings.Repeat("k", 30_000) + "]\n" + strings.Repeat("a=1\n", 9000): true,

		strings.Repeat("template {\n source = \"a\"\n command = [\"a\", \"b\"]\n}\n", 5000): false,
		strings.Repeat("[[template]]\nsrc = 'a'\nkeys = [\"/a\"]\n", 5000):                  false,
		"a = <<EOF\n" + brackets + "\nEOF\n# " + brackets + "\nb = \"" + brackets + `"`:     false,
		"a = '''\n" + brackets + "'''": false,
	} {
		if err := Check(text); isRefusal(err) != want {
			t.Errorf("%.20q: got %v, want a refusal: %t", text, err, want)
		}
	}
}
