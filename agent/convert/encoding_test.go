package convert

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

func TestTextIsDecodedByItsMarkOrRefused(t *testing.T) {
	for format, text := range map[string]string{
		"env":        "# \u00e9\na='caf\u00e9\nx'\n",
		"yaml":       "a: |-\n  caf\u00e9\n  x\n",
		"kubernetes": "kind: ConfigMap\ndata:\n  a: \"caf\u00e9\\nx\"\n",
		"json":       `{"op":"put","path":"a","value":"caf` + "\u00e9" + `\nx"}` + "\n",
		"etcd":       "\"Key\" : \"a\"\n\"Value\" : \"caf\u00e9\\nx\"\n\"Count\" : 1\n",
	} {
		readAs := func(e encoding.Encoding) (string, error) {
			saved, err := e.NewEncoder().String(strings.ReplaceAll(text, "\n", "\r\n"))
			if err != nil {
				t.Fatal(err)
			}
			return read(saved, format)
		}
		for _, e := range []encoding.Encoding{
			unicode.UTF8, unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
		} {
			if got, err := readAs(e); err != nil || got != "a=caf\u00e9\nx;" {
				t.Errorf("%s in %v: %q, %v", format, e, got, err)
			}
		}
		for _, e := range []encoding.Encoding{
			charmap.ISO8859_1, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		} {
			if got, err := readAs(e); got != "" || !errors.Is(err, ErrInput) || !strings.Contains(err.Error(), "save it as UTF-8") {
				t.Errorf("%s in %v: %q, %v", format, e, got, err)
			}
		}
	}
}

func TestCommentMayHaveAnyBytes(t *testing.T) {
	for format, text := range map[string]string{
		"env":        "# caf\xe9 \x00\na='1' # \xff\n",
		"yaml":       "# caf\xe9 \x00\na: 1 # \xff\n",
		"kubernetes": "# caf\xe9 \x00\nkind: ConfigMap\ndata:\n  a: '1' # \xff\n",
	} {
		if got, err := read(text, format); err != nil || got != "a=1;" {
			t.Errorf("%s: %q, %v", format, got, err)
		}
	}
}
