package template

import (
	"strings"
	"testing"
)

func renderWithJSON(t *testing.T, text string) (string, error) {
	t.Helper()
	store := values{"/j": `{"age":31536000,"id":9007199254740993,"small":5,"part":1234567.5,"exp":1e7,"none":null,"list":[2000000,null],"map":{"none":null}}`}
	r, err := Render(t.Context(), Template{Name: "t", Prefix: "/", Text: `{{ with key "/j" | parseJSON }}` + text + `{{ end }}`}, store)
	return string(r.Text), err
}

func TestWholeNumbersKeepTheirDigits(t *testing.T) {
	for text, want := range map[string]string{
		`{{ .age }} {{ .id }} {{ .small }} {{ .exp }} {{ index .list 0 }}`:                           "31536000 9007199254740993 5 1e7 2000000",
		`{{ print .id }} {{ urlquery .age }} {{ sprig_quote .age }}`:                                 `9007199254740993 31536000 "31536000"`,
		`{{ printf "%v %9v %.1f %.2e" .id .age .age .age }}`:                                         "9007199254740993  31536000 31536000.0 3.15e+07",
		`{{ sprig_default 1 .id }} {{ sprig_int64 .id }} {{ sprig_join "," (sprig_compact .list) }}`: "9007199254740993 9007199254740993 2000000",
		`{{ toJSON .list }} {{ toYAML .age }} {{ .part }}`:                                           "[2000000,null] 31536000 1234567.5",
		`{{ divide 1000000 .age }} {{ sprig_add .age 1 }} {{ sprig_kindOf .age }}`:                   "31.536 31536001 float64",
		`{{ gt .age .small }} {{ lt .age .exp }} {{ eq .age 31536000.0 }}`:                           "true false true",
		`{{ ge 2 2 }} {{ le "b" "a" }} {{ lt -1 (parseUint "1") }}`:                                  "true false true",
		`{{ in .list 2000000.0 }} {{ sprig_has 2000000.0 .list }}`:                                   "true true",
		`{{ sprig_mustHas 2e6 .list }} {{ sprig_has .exp (sprig_list 1e7) }}`:                        "true true",
		`{{ sprig_without .list 2e6 | len }} {{ sprig_deepEqual .exp 1e7 }}`:                         "1 true",
		`{{ printf "%T" .age }} {{ eq (printf "%T" .none) "<nil>" }}`:                                "float64 true",
	} {
		if got, err := renderWithJSON(t, text); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestNullIsNeverPrinted(t *testing.T) {
	for _, text := range []string{
		".none", ".map", ".list", ".none | urlquery", "html .none", "js .none", "print .none", `println "a" .list`, `printf "%s" .none`,
		`printf "%v" .list`, "sprig_quote .none", `sprig_join "," .list`, "sprig_toString .none", "sprig_quote .map", `index . "other" | print`,
		"print .none | toUpper", "print .none | sha256Hex", "print .none | urlquery", "print .none | toJSON", `print .none | replaceAll "<" ""`,
		`$s := print "a:" .none }}{{ $s`, `print .none | split "i" | join ""`, `sprig_list (print .none) | sprig_first`,
		`sprig_dict "a" (print .none) | toYAML`, `scratch.Set "a" (print .none) }}{{ scratch.Get "a"`, `keyOrDefault "x" (print .none)`,
	} {
		got, err := renderWithJSON(t, "{{ "+text+" }}")
		if err == nil || !strings.Contains(err.Error(), "null") {
			t.Errorf("%s: got %q, %v", text, got, err)
		}
	}
	for _, text := range []string{`println "a" .map`, `printf "%d" .list`} { // for another reason as well
		if got, err := renderWithJSON(t, "{{ "+text+" }}"); err == nil {
			t.Errorf("%s: got %q", text, got)
		}
	}
	got, err := renderWithJSON(t, `{{ toJSON .none }} {{ sprig_default "d" .none }}{{ with .none }}x{{ end }} {{ print "<nil>" }}`)
	if err != nil || got != "null d <nil>" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestTemplatesMayTestForThePlaceholder(t *testing.T) {
	for text, want := range map[string]string{
		`{{ eq (sprig_toString .none) "<nil>" }} {{ ne (printf "%v" .small) "<nil>" }}`:         "true true",
		`{{ $s := print .none }}{{ if ne $s "<nil>" }}{{ $s }}{{ else }}none{{ end }}`:          "none",
		`{{ print .none | toLower | trimSpace | regexMatch "nil" }} {{ len (print .none) }}`:    "true 5",
		`{{ print "a" .none | replaceAll "<nil>" "" }}{{ print .none | trimPrefix "<nil>" }}`:   "a",
		`{{ $s := print .none }}{{ sprig_ternary "-" $s (sprig_has $s (sprig_list "<nil>")) }}`: "-",
		`{{ keyOrDefault (print "db/" .none) "other" }} {{ print "a <nil> of its own" }}`:       "other a <nil> of its own",
	} {
		if got, err := renderWithJSON(t, text); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}
