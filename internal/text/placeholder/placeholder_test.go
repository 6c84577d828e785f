package placeholder

import (
	"strings"
	"testing"
)

func TestUnknownPlaceholdersAreRefused(t *testing.T) {
	for text, named := range map[string]string{
		"{hostname}": "{hostname}", "{self}:{ip}": "{ip}", "${HOST_NAME}": "{HOST_NAME}", "{{ .Address }}": "{ .Address }", "{ self }": "{ self }",
		"{Self}": "{Self}", `{"host": "{host}"}`: "{host}", `\{a} {b}`: "{b}",
	} {
		if err := Check(text, "{self}"); err == nil || !strings.Contains(err.Error(), `write \`+named+",") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestOtherBracesAreText(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": {"b": "{self}"}, "c": {}}`: "", "{a: 1}": "", `up{job="web"}`: "", "a{2,3}": "", `DOMAIN\{self}`: "", `a\b`: "",
		`/users/\{id}`: "/users/{id}", `{\{ name }}`: "{{ name }}",
	} {
		if want == "" {
			want = text
		}
		if got, err := Unescape(text, "{self}"), Check(text, "{self}"); got != want || err != nil {
			t.Errorf("%s gives %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestKnownPlaceholderInAnotherNotationIsRefused(t *testing.T) {
	for text, refused := range map[string]bool{
		"${self}:80": true, "{{self}}": true, `{"a": "{{self}}"}`: true, `{"a":{self}}`: false, "{{self}: 1}": false, "{self}$": false,
	} {
		err := Check(text, "{self}")
		if (err != nil) != refused || (refused && !strings.HasSuffix(err.Error(), ": write {self}")) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestOnlyWordsForTheHostAreOfHost(t *testing.T) {
	for text, want := range map[string]string{
		"/api/{id}": "", "/{GUID}/{self}": "", "/{namespace}": "", "/{hostname}": "{hostname}", "/{id}/{NODE_NAME}": "{NODE_NAME}",
		"/${self}": "${self}", "/{{self}}": "{{self}}", "/{{ .Host }}": "{ .Host }",
	} {
		if got := OfHost(text, "{self}"); got != want {
			t.Errorf("%s has %q, want %q", text, got, want)
		}
	}
}
