//go:build linux && !client

package deploycmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestDecodeFollowsAliases(t *testing.T) {
	var f file
	err := f.decode([]byte(`---
directories:
  - &web
    dir: web
    prefix: /web
    mode: 0640
    yes: yes
    exclude: &junk ["*.bak", &readme README]
  - dir: app
    <<: *web
    prefix: /app
    yes: off
  - {dir: db, prefix: /db, exclude: *junk, include: [*readme], follow_links: true}
`))
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for _, d := range f.Directories {
		got += fmt.Sprintln(d.Dir, d.Prefix, d.Mode, d.Yes, d.FollowLinks, d.Include, d.Exclude)
	}
	const want = `web /web 0640 true false [] [*.bak README]
app /app 0640 false false [] [*.bak README]
db /db  false true [README] [*.bak README]
`
	if got != want {
		t.Error(got)
	}
}

func TestDecodeRefuses(t *testing.T) {
	patterns := "[" + strings.Repeat("a,", 1000) + "]"
	for text, want := range map[string]string{
		strings.Repeat("name: a\n", 2000): "more than 20 faults",
		"directories: [&a {exclude: " + patterns + "}" + strings.Repeat(", *a", 1000) + "]": "with its aliases",
		"directories: [&a {<<: *a}]":                  "name itself",
		"directories:\n- exclude: [*.bak]":            "needs quotes",
		"directories:\n- include:\n  # - a\n  dir: a": "[2:3] include is empty",
		"directories:\n- yes: perhaps":                "want true or false",
		"policy: a\n  b: c":                           "mapping value is not allowed",
		"name: a\n---\nname: b":                       "a second document",
	} {
		err := (&file{}).decode([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 2000 {
			t.Errorf("%.40q: %.300v, want %s", text, err, want)
		}
	}
}
