package template

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestFaultsOfJSONHaveAReasonAndALine(t *testing.T) {
	const half, twice = `an escape with \u is half of a character`, "a name occurs twice in one object"
	for _, c := range []struct {
		text, reason string
		line         int
	}{
		{"{\n\"a\": hunter2\n}", notJSON, 2},
		{"[\n\"hunter2\",\n", notJSON, 2},
		{"[\n\"hunter2\"\n}", notJSON, 3},
		{"{}\n\"hunter2\"", notJSON, 2},
		{"[\n\"hunter2\\u12\"]", notJSON, 2},
		{strings.Repeat("[", 10001) + strings.Repeat("]", 10001), notJSON, 1},
		{"[\n\"hunter2\\ud83d\"\n]", half, 2},
		{"{\n\"hunter2\\udc00\\ud83d\": 1}", half, 2},
		{"{\"hunter2\": 1,\n\"hunter\\u0032\":\n2}", twice, 2},
		{"[\n1e999]", "a number is too large", 0},
		{"\"hunter2\xff\"", "it has bytes that are not UTF-8", 0},
	} {
		_, err := parseJSON(c.text)
		got, ok := errors.AsType[*textError](err)
		if !ok || got.reason != c.reason || got.line != c.line || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%.40q: %v", c.text, err)
		}
	}
}

func BenchmarkParseJSON(b *testing.B) {
	const backend = `{"name": "web1", "address": "10.0.0.1", "port": 8080, "weight": 0.5, "tags": ["blue", "eu"], "backup": false}`
	for _, n := range []int{1, 1000} {
		text := "[" + strings.Repeat(backend+",", n-1) + backend + "]"
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := parseJSON(text); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
