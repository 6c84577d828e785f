package usertext

import (
	"encoding/json"
	"strings"
	"unicode"
)

// List reads a list of words as an environment variable has it: separated by commas or white space, or a list in JSON.
func List(text string) (list []string) {
	text = strings.TrimSpace(text)
	if !strings.HasPrefix(text, "[") || json.Unmarshal([]byte(text), &list) != nil { // [::1]:7424 is no JSON
		list = strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	}
	return list
}
