package template

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// TestPeers compares results with those of the programs whose templates work here. testdata/peers.txt has values ("/path text"),
// then templates and what consul-template and confd made of them with these values ("template => text", or "error"). The results were
// written by the functions of these programs, in the versions that the headings name; do not write them by hand.
func TestPeers(t *testing.T) {
	b, err := os.ReadFile("testdata/peers.txt")
	if err != nil {
		t.Fatal(err)
	}
	store, functions, cases := values{}, Consul, 0
	for i, line := range strings.Split(string(b), "\n") {
		if strings.HasPrefix(line, "# confd") {
			functions = Confd
		}
		if line == "" || line[0] == '#' {
			continue
		}
		if line[0] == '/' {
			path, text, _ := strings.Cut(line, " ")
			store[path], err = strconv.Unquote(text)
			if err != nil {
				t.Fatal(i+1, err)
			}
			continue
		}
		cases++
		at := strings.LastIndex(line, " => ")
		want, failed := strconv.Unquote(line[at+4:])
		want = strings.ReplaceAll(want, "1.2345678901e+10", "12345678901") // the one intended difference: whole numbers keep their digits
		got, err := Render(t.Context(), Template{Name: "peers", Text: line[:at], Functions: functions}, store)
		if (err != nil) != (failed != nil) || err == nil && string(got.Text) != want {
			t.Errorf("line %d: %s\n got %q, %v\nwant %s", i+1, line[:at], got.Text, err, line[at+4:])
		}
	}
	if cases < 200 {
		t.Error("only", cases)
	}
}
