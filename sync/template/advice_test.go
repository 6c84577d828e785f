package template

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"syncagent/internal/record"
)

// renderWith renders a text on the host web1, from values that are given as path and text in turn.
func renderWith(t *testing.T, tmpl Template, pairs ...string) (string, error) {
	store := newFakeStore()
	store.write(pairs...)
	tmpl.Name, tmpl.Self = "t", func(context.Context) (string, error) { return "web1", nil }
	r, err := Render(t.Context(), tmpl, fakeReader(store.now))
	return string(r.Text), err
}

// advised returns the action that an error recommends.
func advised(t *testing.T, err error) string {
	t.Helper()
	if err == nil {
		t.Fatal("there is no error")
	}
	found := regexp.MustCompile(`(?:use|write) (\{\{.*\}\})$`).FindStringSubmatch(err.Error())
	if found == nil {
		t.Fatalf("no advice in: %v", err)
	}
	return found[1]
}

func TestAdviceForAnAbsentFieldReplacesNothingElse(t *testing.T) {
	for functions, parse := range map[Functions]string{Consul: `key "s" | parseJSON`, Confd: `getv "/s" | json`} {
		for _, field := range []string{"$s.a", `index $s "a"`} {
			render := func(action, settings string) (string, error) {
				return renderWith(t, Template{Functions: functions, Text: "{{ $s := " + parse + " }}" + action}, "/s", settings)
			}
			_, err := render("{{ "+field+" }}", "{}")
			action := strings.Replace(advised(t, err), "...", "default", 1)
			for settings, want := range map[string]string{
				`{}`: "default", `{"a": null}`: "default", `{"a": 0}`: "0", `{"a": false}`: "false", `{"a": ""}`: "", `{"a": []}`: "[]",
			} {
				if got, err := render(action, settings); got != want || err != nil {
					t.Errorf("%s of %s gives %q, %v; want %q", action, settings, got, err, want)
				}
			}
			_, err = render("{{ range "+field+" }}{{ end }}", "{}")
			action = strings.Replace(advised(t, err), "...", "{{ . }}", 1)
			for settings, want := range map[string]string{`{}`: "", `{"a": null}`: "", `{"a": []}`: "", `{"a": [1, 2]}`: "12"} {
				if got, err := render(action, settings); got != want || err != nil {
					t.Errorf("%s of %s gives %q, %v; want %q", action, settings, got, err, want)
				}
			}
		}
	}
}

func TestAdvisedTestWorksForEveryKindOfMap(t *testing.T) {
	const test = `{{ if ne $m.a nil }}{{ $m.a }}{{ else }}default{{ end }} {{ if ne $m.b nil }}{{ $m.b }}{{ else }}default{{ end }}`
	for parse, want := range map[string]string{
		`parseYAML "a: off"`: "off default", `parseJSON "{\"a\": 0.0}"`: "0.0 default", `splitToMap "," "=" "a="`: " default",
	} {
		if got, err := renderWith(t, Template{Text: "{{ $m := " + parse + " }}" + test}); got != want || err != nil {
			t.Errorf("%s gives %q, %v; want %q", parse, got, err, want)
		}
	}
}

func TestRangeOverANumberOfADocumentFails(t *testing.T) {
	for _, c := range []struct {
		functions Functions
		parse     string
	}{{Consul, `key "s" | parseJSON`}, {Consul, `key "s" | parseYAML`}, {Consul, `key "s" | sprig_fromJson`}, {Confd, `getv "/s" | json`}} {
		render := func(head string) (string, error) {
			return renderWith(t, Template{Functions: c.functions, Text: "{{ $s := " + c.parse + " }}" + head + "{{ . }}{{ end }}"}, "/s", `{"n": 3}`)
		}
		_, err := render("{{ range $s.n }}")
		if got, err := render(advised(t, err)); got != "012" || err != nil {
			t.Errorf("%s: the advice gives %q, %v", c.parse, got, err)
		}
	}
	if got, err := renderWith(t, Template{Text: `{{ range 2 }}a{{ end }}{{ range parseInt "2" }}b{{ end }}`}); got != "aabb" || err != nil {
		t.Errorf("a count gives %q, %v", got, err)
	}
}

func TestSelfInAKeyIsTheNameOfTheHost(t *testing.T) {
	values := []string{"/h/web1/n", "16", "/h/web2/n", "8", "/doc/{self}", "literal"}
	for _, c := range []struct {
		Template
		want string
	}{
		{Template{Text: `{{ keyOrDefault "/h/{self}/n" "4" }} {{ key (print "h/{self}" "/n") }} {{ keyExists "h/{self}/n" }}`}, "16 16 true"},
		{Template{Text: `{{ range safeLs "h/{self}" }}{{ .Path }}{{ end }} {{ len (tree "h/{self}") }}`}, "h/web1/n 1"},
		{Template{Text: `{{ getv "/h/{self}/n" "4" }} {{ getvs "/h/{self}/*" }} {{ ls "/h/{self}" }}`, Functions: Confd}, "16 [16] [n]"},
		{Template{Text: `{{ getvs "/h/*/n" }}`, Functions: Confd, Keys: []string{"/h/{self}"}}, "[16]"},
		{Template{Text: `{{ range ls "doc" }}{{ key .Path }}{{ end }}`}, "literal"},
	} {
		if got, err := renderWith(t, c.Template, values...); got != c.want || err != nil {
			t.Errorf("%s gives %q, %v; want %q", c.Text, got, err, c.want)
		}
	}
}

func TestOtherPlaceholderInAKeyIsAnError(t *testing.T) {
	for _, c := range []Template{
		{Text: `{{ keyOrDefault "h/{hostname}/n" "4" }}`},
		{Text: `{{ keyExists "h/${self}/n" }}`},
		{Text: `{{ ls "h/{{self}}" }}`},
		{Text: `{{ tree "h/{{ .Name }}" }}`},
		{Text: `{{ keyOrDefault "n" "4" }}`, Prefix: "/h/{hostname}"},
		{Text: `{{ getv "/h/{hostname}/n" "4" }}`, Functions: Confd},
		{Text: `{{ getvs "/h/*/{name}" }}`, Functions: Confd},
		{Text: `{{ ls "/h/${self}" }}`, Functions: Confd},
		{Text: `{{ getvs "/h/*/n" }}`, Functions: Confd, Keys: []string{"/h/{hostname}"}},
		{Text: `{{ getv "/h/web1/n" "4" }}`, Functions: Confd, Keys: []string{"/h/${self}"}},
		{Text: `{{ ls "/" }}`, Functions: Confd, Keys: []string{"/app", "/h/{hostname}"}},
	} {
		if got, err := renderWith(t, c, "/h/web1/n", "16"); err == nil || !strings.Contains(err.Error(), "unknown placeholder") {
			t.Errorf("%s gives %q, %v", c.Text, got, err)
		}
	}
}

func TestWordInBracesCanBeMeantLiterally(t *testing.T) {
	for text, want := range map[string]string{
		`{{ key "routes/{id}" }}`:                                                            "users",
		`{{ keyOrDefault "routes/{id}/limit" "4" }}`:                                         "4",
		"{{ keyOrDefault `limits/\\{id}` `4` }} {{ key `routes/\\{id}` }}":                   "4 users",
		`{id} {{ range ls "routes" }}{{ keyOrDefault (print "limits/" .Key) "4" }}{{ end }}`: "{id} 4",
	} {
		if got, err := renderWith(t, Template{Text: text}, "/routes/{id}", "users"); got != want || err != nil {
			t.Errorf("%s gives %q, %v; want %q", text, got, err, want)
		}
	}
}

// web1Store knows the name of its host.
type web1Store struct{ historyStore }

func (web1Store) HostName(context.Context) (string, error) { return "web1", nil }

func TestTemplateInForceKeepsItsDefaultForAWordInBraces(t *testing.T) {
	for _, path := range []string{"/a/{hostname}", "/a/${self}/n", "/a/{{self}}", "/a/{self}-{env}"} {
		t.Run(path, func(t *testing.T) {
			r := newRestarted(t, false)
			r.edit(`{{ keyOrDefault "` + path + `" "4" }}`)
			if err := remember(r.o.Memory, map[string]record.Version{path: {}}); err != nil {
				t.Fatal(err)
			}
			for _, start := range []string{"first", "second"} {
				s := NewSource(web1Store{r.store}, r.o)
				if _, err := s.Render(t.Context()); err != nil || string(s.latest().Text) != "4" {
					t.Errorf("the %s start gives %q, %v", start, s.latest().Text, err)
				}
			}
		})
	}
}

func TestWordInKeysThatHidesNothingIsHarmless(t *testing.T) {
	c := Template{Text: `{{ getv "/app/n" }} {{ getv "/other" "4" }}`, Functions: Confd, Keys: []string{"/app", "/h/{hostname}"}}
	if got, err := renderWith(t, c, "/app/n", "16"); got != "16 4" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestSelfInAKeyFailsWithoutAName(t *testing.T) {
	for functions, text := range map[Functions]string{Consul: `{{ keyOrDefault "{self}" "4" }}`, Confd: `{{ getv "/{self}" "4" }}`} {
		if r, err := Render(t.Context(), Template{Text: text, Functions: functions}, noValues{}); err == nil {
			t.Errorf("%s gives %q", text, r.Text)
		}
	}
}

func TestTemplateInForceKeepsItsLiteralSelf(t *testing.T) {
	r := newRestarted(t, false)
	r.store.write("/a/{self}", "literal")
	r.edit(`{{ key "a/{self}" }}`)
	if err := remember(r.o.Memory, map[string]record.Version{"/a/{self}": r.store.now["/a/{self}"].Version}); err != nil {
		t.Fatal(err)
	}
	r.want("literal", "")
}
