package convert

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestWrongTypeNamesTheRightOne(t *testing.T) {
	var fields struct {
		Flags *uint64
		Data  map[string]string
		Items []string
		Value []byte
	}
	for input, want := range map[string]string{
		`{"Flags": "0"}`: "want a whole number",
		`{"Data": "0"}`:  "want an object, not a string",
		`{"Items": "0"}`: "want an array, not a string",
		`{"Value": 0}`:   "want a string, not a number",
	} {
		if err := explainJSON(json.Unmarshal([]byte(input), &fields)); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, want %q", input, err, want)
		}
	}
}
