package template

import (
	"slices"
	"strings"
	"testing"
)

// renderOrError returns the text of a template, or its error.
func renderOrError(t *testing.T, template Template, store values) string {
	result, err := Render(t.Context(), template, store)
	if err != nil {
		return "error: " + err.Error()
	}
	return string(result.Text)
}

func TestTemplateFindsValuesOnlyBelowItsKeys(t *testing.T) {
	store := values{"/p/env/prod/web/1": "a", "/p/env/prod2/web/1": "b", "/p/env/test/web/1": "c", "/p/port": "80", "/p/other": "x"}
	limited := Template{Functions: Confd, Prefix: "/p", Keys: []string{"/env/prod", "env/prod/web/", "/port"}}
	for text, want := range map[string]string{
		`{{ range gets "/env/*/web/*" }}{{ .Value }}{{ end }}`:             "a",
		`{{ range lsdir "/env" }}{{ . }}{{ end }}`:                         "prod",
		`{{ range safeTree "/" }}{{ .Value }}{{ end }}`:                    "a80",
		`{{ getv "/port" }} {{ getv "/other" "d" }} {{ exists "/other" }}`: "80 d false",
		`{{ getv "/other" }}`:                                              "/p/other lies outside the template's keys",
	} {
		limited.Text = text
		if got := renderOrError(t, limited, store); got != want && !strings.Contains(got, ": "+want+":") {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	limited.Text = `{{ range gets "/env/*/web/*" }}{{ end }}{{ exists "/other" }}`
	result, err := Render(t.Context(), limited, store)
	if paths := result.Used.paths(); err != nil || !slices.Equal(paths, []string{"/p/env/prod"}) { // a wait for any other path must skip this host
		t.Errorf("it depends on %q: %v", paths, err)
	}
}

func TestDatacenterInAKeyIsAnError(t *testing.T) {
	store := values{"/db/pool": "200", "/blocked/one": "x", "/users/ann": "local", "/users/bob@example.com": "admin", "/units/getty@tty1": "on", "/units/getty": ""}
	for text, want := range map[string]string{
		`{{ keyOrDefault "db/pool@dc1" "5" }}`:            "error",
		`{{ key "db/pool@dc1" }}`:                         "error",
		`{{ keyExists "db/pool?ns=a&partition=b@dc-2" }}`: "error",
		`{{ len (ls "blocked@dc1") }}`:                    "error",
		`{{ len (ls "blocked/@dc1") }}`:                   "error",
		`{{ len (tree "@dc1") }}`:                         "error",
		`{{ len (tree "blocked?ns=a") }}`:                 "error",

		`{{ keyOrDefault "db/none@dc1" "5" }} {{ len (ls "none@dc1") }}`:                       "5 0",
		`{{ key "users/bob@example.com" }} {{ keyOrDefault "users/ann@example.com" "guest" }}`: "admin guest",
		`{{ key "units/getty@tty1" }}`: "on",
	} {
		got := renderOrError(t, Template{Text: text}, store)
		if strings.Contains(got, "the store has no datacenters") {
			got = "error"
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	result, _ := Render(t.Context(), Template{Text: `{{ keyOrDefault "db/none@dc1" "5" }}`}, store)
	if _, uses := result.Used.Version("/db/none"); !uses {
		t.Error("a later put of the key would go unnoticed")
	}
}

func TestAllFunctionsOfConfdTakeAKeyAlike(t *testing.T) {
	const text = `{{ getv "KEY" }} {{ getv "KEY" "d" }} {{ exists "KEY" }} {{ len (ls (dir "KEY")) }}`
	store := values{"/db/port": "6432", "/db/replica/port": "1"}
	for template, want := range map[string]string{
		strings.ReplaceAll(text, "KEY", "db/port"):                                         "6432 6432 true 2",
		strings.ReplaceAll(text, "KEY", "/db/port/"):                                       "6432 6432 true 1",
		`{{ len (gets "db/*") }} {{ len (getvs "*/port") }} {{ len (lsdir "db") }}`:        "1 1 1",
		`{{ getv "/db//port" "d" }} {{ exists "" }} {{ len (gets "") }} {{ len (ls "") }}`: "d false 0 0",
	} {
		if got := renderOrError(t, Template{Text: template, Functions: Confd}, store); got != want {
			t.Errorf("%s: got %q, want %q", template, got, want)
		}
	}
}
