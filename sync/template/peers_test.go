package template

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// TestPeers compares results with those of the programs whose templates work here. testdata/peers.txt has values ("/path text"),
// then templates and what consul-template and confd made of them with these values ("template => text", or "error"). The results were
// written by the functions of these programs, in the versions that the headings name; do not write them by hand. Where such a result is
// wrong, the next line has ours ("here => text").
func TestPeers(t *testing.T) {
	b, err := os.ReadFile("testdata/peers.txt")
	if err != nil {
		t.Fatal(err)
	}
	store, functions, cases := values{}, Consul, 0
	lines := strings.Split(string(b), "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "# confd") {
			functions = Confd
		}
		if line == "" || line[0] == '#' || strings.HasPrefix(line, "here => ") {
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
		result, corrected := strings.CutPrefix(lines[i+1], "here => ")
		if !corrected {
			result = line[at+4:]
		}
		want, failed := strconv.Unquote(result)
		got, err := Render(t.Context(), Template{Name: "peers", Text: line[:at], Functions: functions}, store)
		if (err != nil) != (failed != nil) || err == nil && string(got.Text) != want {
			t.Errorf("line %d: %s\n got %q, %v\nwant %s", i+1, line[:at], got.Text, err, result)
		}
	}
	if cases < 200 {
		t.Error("only", cases)
	}
}
