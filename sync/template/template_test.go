package template

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// values is a store in memory: path -> text.
type values map[string]string

func (v values) value(path string) Value {
	mode := uint16(0)
	if strings.Contains(path, "secret") {
		mode = 0o640
	}
	return Value{Path: path, Text: v[path], Mode: mode, Version: record.Version{HLC: record.HLC(uint64(len(path)) << 16), Write: record.ID{1}}}
}

func (v values) Get(path string) (Value, bool, error) {
	_, there := v[path]
	if !there {
		return Value{}, false, nil
	}
	return v.value(path), true, nil
}

func (v values) List(prefix string, texts bool, fn func(Value) error) error {
	for path := range v {
		if !record.Covers(prefix, path) {
			continue
		}
		value := v.value(path)
		if !texts {
			value.Text = ""
		}
		if err := fn(value); err != nil {
			return err
		}
	}
	return nil
}

// TestTemplatesOfOthers renders templates as people wrote them for consul-template and confd.
func TestTemplatesOfOthers(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			archive, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			store, text, want := values{}, Template{Name: "t"}, ""
			if strings.HasPrefix(string(archive.Comment), "confd") {
				text.Functions, text.Prefix = Confd, "/production"
			}
			for _, f := range archive.Files {
				switch path, value := strings.CutPrefix(f.Name, "store"); {
				case value:
					store[path] = strings.TrimSuffix(string(f.Data), "\n")
				case f.Name == "template":
					text.Text = string(f.Data)
				default:
					want = string(f.Data)
				}
			}
			got, err := Render(t.Context(), text, store)
			if err != nil {
				t.Fatal(err)
			}
			if string(got.Text) != want {
				t.Errorf("got\n%s\nwant\n%s", got.Text, want)
			}
		})
	}
}

func TestRender(t *testing.T) {
	t.Setenv("TEMPLATE_TEST", "from the environment")
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, []byte("from a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	store := values{
		"/a": "1", "/empty": "", "/code": `{{ key "/secret" }}`, "/secret": "hunter2", "/d/x": "X", "/d/y/z": "Z", "/d": "itself",
		"/json": `{"a": {"b": 1}, "l": [1, "x"]}`, "/yaml": "a: 1\nb: [x, z]\n", "/other/k": "k",
	}
	for _, tc := range []struct{ name, text, want string }{
		{"nothing", "", ""},
		{"a value is no code", `{{ key "/code" }}`, `{{ key "/secret" }}`},
		{"nor by a template that is called", `{{ define "x" }}{{ . }}{{ end }}{{ executeTemplate "x" (key "code") }}`, `{{ key "/secret" }}`},
		{"an empty value is one", `[{{ key "empty" }}]{{ keyExists "empty" }}{{ keyOrDefault "empty" "d" }}`, "[]trued"},
		{"a key with a value and others below", `{{ range ls "d" }}{{ .Key }}={{ .Value }},{{ .Path }};{{ end }}`, "x=X,d/x;"},
		{"all below", `{{ range tree "/d/" }}{{ .Key }} {{ end }}`, "x y/z "},
		{"whole segments", `{{ range tree "othe" }}{{ .Key }}{{ end }}`, ""},
		{"with else", `{{ range ls "none" }}{{ else }}none{{ end }}`, "none"},
		{"environment", `{{ env "TEMPLATE_TEST" }} {{ env "TEMPLATE_TEST_NONE" }}{{ envOrDefault "TEMPLATE_TEST_NONE" "d" }}`, "from the environment d"},
		{"file", `{{ file "` + file + `" }}`, "from a file"},
		{"time", `{{ $a := timestamp "unix" }}{{ key "a" }} {{ eq $a (timestamp "unix") }} {{ timestamp }}`, "1 true 1970-01-01T00:00:00Z"},
		{"nested", `{{ with key "json" | parseJSON }}{{ .a.b }}{{ index .l 1 }}{{ end }}`, "1x"},
		{"yaml", `{{ with key "yaml" | parseYAML }}{{ .a }}{{ index .b 1 }}{{ end }}`, "1z"},
		{"json", `{{ "<a>" | toJSON }} {{ "<a>" | toUnescapedJSON }}`, `"\u003ca\u003e" "<a>"`},
		{"numbers", `{{ add 1 2 }} {{ subtract 1 3 }} {{ divide 2 7 }} {{ modulo 4 7 }} {{ add 0.5 1 }} {{ minimum 1 2 }} {{ maximum 1 2 }}`, "3 2 3 3 1.5 1 2"},
		{"exists with its value", `{{ with keyExistsGet "a" }}{{ .Exists }}{{ .Value }}{{ end }}{{ (keyExistsGet "none").Exists }}`, "true1false"},
		{"ports in a format", `{{ printf "%s:8080 %05d" "x" 7 }}`, "x:8080 00007"},
		{"lists", `{{ containsAll (parseJSON "[1]") (parseJSON "[1,2]") }}{{ "a,b" | split "," | contains "c" }}{{ split "," " " | len }}`, "truefalse0"},
		{"maps", `{{ $m := mergeMap (parseJSON "{\"a\":1,\"m\":{\"x\":1}}") (parseJSON "{\"a\":2,\"m\":{\"y\":2}}") }}{{ toJSON $m }}`, `{"a":1,"m":{"x":1,"y":2}}`},
		{"maps with override", `{{ toJSON (mergeMapWithOverride (parseJSON "{\"a\":1}") (parseJSON "{\"a\":2}")) }}`, `{"a":2}`},
		{"pairs of a text", `{{ with splitToMap "," ":" "a:1,b:2," }}{{ .a }}{{ .b }}{{ len . }}{{ end }}`, "122"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := Render(t.Context(), Template{Name: "t", Text: tc.text}, store)
			if err != nil || string(got.Text) != tc.want {
				t.Errorf("got %q, %v; want %q", got.Text, err, tc.want)
			}
		})
	}
}

// TestRenderErrors holds what an error says, and that none quotes a value.
func TestRenderErrors(t *testing.T) {
	store := values{"/secret": "hunter2", "/list": `["hunter2"]`}
	for _, tc := range []struct{ name, text, want string }{
		{"missing values, all of them", `{{ key "x" }}{{ key "secret" }}{{ key "/y/z" | parseJSON }}{{ index (key "x") 3 }}`, "no value at /x, /y/z"},
		{"missing list", `{{ safeLs "none" }}`, "no value at /none/"},
		{"syntax", "a\n{{ if }}", "t:2: missing value for if"},
		{"UTF-16", "\xff\xfe{\x00{\x00 \x001\x00}\x00}\x00", "save it as UTF-8"},
		{"unknown function", `{{ frob }}`, `function "frob" not defined: /usr/share/doc/syncagent/docs/templates.md`},
		{"a function of sprig", `{{ upper "a" }}`, `write sprig_upper`},
		{"a function of confd", `{{ getv "/a" }}`, `confd has it: choose its functions`},
		{"a service of others", `{{ range service "web" }}{{ end }}`, `function "service" not defined: it reads something else`},
		{"a secret of others", `{{ secret "x" }}`, `something else than the store (Vault or Nomad)`},
		{"chance", `{{ sprig_genPrivateKey "rsa" }}`, "the file would change each time"},
		{"an error of sprig", `{{ sprig_mustToDate "2006" (key "secret") }}`, "it does not take these values"},
		{"a panic of sprig", `{{ sprig_semverCompare (key "secret") "1" }}`, "it does not take these values"},
		{"a reason", `{{ sprig_fail "no port" }}`, "no port"},
		{"a value as a reason", `{{ sprig_fail (key "secret") }}`, "the template refuses its values"},
		{"own functions are not for the text", `{{ _leave }}`, `function "_leave" not defined`},
		{"no field", `{{ with parseJSON "{\"a\": 1}" }}{{ .port }}{{ end }}`, "t:1:36: {{ .port }} is not there, or null: use {{ if ne .port nil }}"},
		{"no field in a list", `{{ range ls "/" }}{{ with parseJSON "{\"a\": 1}" }}{{ .Value }}{{ end }}{{ end }}`, "{{ .Value }} is not there"},
		{"no field without a list", `{{ with parseJSON "{\"a\": 1}" }}{{ range ls "none" }}{{ else }}{{ .Key }}{{ end }}{{ end }}`, "{{ .Key }} is not there"},
		{"bad path", `{{ key "a/../secret" }}`, "bad path"},
		{"no number", `{{ key "secret" | parseInt }}`, "parseInt>: error calling parseInt: it is not a number"},
		{"no boolean", `{{ key "secret" | parseBool }}`, "neither true nor false"},
		{"no JSON", `{{ key "secret" | parseJSON }}`, "not valid JSON of this kind, near its line 1; the value is /secret"},
		{"the line of JSON", `{{ parseJSON "{\n\"a\": 1,\n}\n" }}`, "near its line 3"},
		{"the line of YAML", `{{ parseYAML "a: 1\nb: 2\nc: @\n" }}`, "near its line 3"},
		{"no YAML", `{{ printf "[%s" (key "secret") | parseYAML }}`, "not valid YAML"},
		{"no base64", `{{ key "secret" | base64Decode }}`, "not valid base64"},
		{"no pattern", `{{ "x" | regexMatch (printf "[%s" (key "secret")) }}`, "regular expression"},
		{"range over a text", `{{ range key "secret" }}{{ end }}`, "range can't iterate over this value"},
		{"sum with a text", `{{ add 1 (key "secret") }}`, "argument 2 is a text: want a number"},
		{"no such template", `{{ executeTemplate (key "secret") }}`, "no template of this name"},
		{"no such field", `{{ (key "secret").Field }}`, "can't evaluate field Field in type string"},
		{"out of range", `{{ index (key "list" | parseJSON) 5 }}`, "out of range"},
		{"no variable", `{{ mustEnv "TEMPLATE_TEST_NONE" }}`, "TEMPLATE_TEST_NONE is not set"},
		{"no file", `{{ file "/nowhere/x" }}`, "read /nowhere/x: no such file or directory"},
		{"a file that never ends", `{{ file "/dev/zero" }}`, "/dev/zero is no regular file"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := Render(t.Context(), Template{Name: "t", Text: tc.text}, store)
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %q, %v; want %q", got.Text, err, tc.want)
			}
			if err != nil && strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the error quotes a value: %v", err)
			}
		})
	}
}

// laughs returns YAML whose aliases make much of little.
func laughs() string {
	text := "a0: &a0 [" + strings.Repeat("x,", 99) + "x]\n"
	for i := range 3 {
		text += fmt.Sprintf("a%d: &a%[1]d [%s*a%d]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d,", i), 30), i)
	}
	return text
}

// TestG10_TemplatesEnd holds that no template takes all time or memory.
func TestG10_TemplatesEnd(t *testing.T) {
	testkit.Slow(t)
	store := values{"/big": strings.Repeat("a", 1<<20), "/small": strings.Repeat("a", 1<<14), "/deep": strings.Repeat("[", 1<<20), "/deeper": strings.Repeat("- ", 1<<19),
		"/nested": strings.Repeat("[", 2000) + strings.Repeat("]", 2000),
		"/wide":   strings.Repeat("[", 900) + strings.Repeat("1,", 50_000) + "1" + strings.Repeat("]", 900),
		"/laughs": laughs(),
	}
	render := func(ctx context.Context, t Template) error {
		r, err := newRun(ctx, t, store, time.Time{})
		if err != nil {
			return err
		}
		r.steps = maxSteps - 1000 // the others were made
		_, err = r.execute()
		return err
	}
	for _, tc := range []struct{ name, text, want string }{
		{"a loop", `{{ range loop 1000000000 }}{{ end }}`, errSteps.Error()},
		{"a loop of text/template", `{{ range 1000000000 }}{{ end }}`, errSteps.Error()},
		{"loops in loops", `{{ range loop 10000 }}{{ range loop 10000 }}x{{ end }}{{ end }}`, errSteps.Error()},
		{"a loop in a branch", `{{ if true }}{{ with 1 }}{{ range 1000000000 }}{{ end }}{{ end }}{{ end }}`, errSteps.Error()},
		{"a loop in a function", `{{ define "x" }}{{ range 1000000000 }}{{ end }}{{ end }}{{ executeTemplate "x" }}`, errSteps.Error()},
		{"itself", `{{ define "x" }}{{ template "x" }}{{ end }}{{ template "x" }}`, errDeep.Error()},
		{"itself by a function", `{{ define "x" }}{{ executeTemplate "x" }}{{ end }}{{ template "x" }}`, errDeep.Error()},
		{"a text that doubles", `{{ $x := key "big" }}{{ range loop 60 }}{{ $x = print $x $x }}{{ end }}`, errLong.Error()},
		{"by a format", `{{ $x := key "big" }}{{ printf "` + strings.Repeat("%[1]s", 1000) + `" $x }}`, errWide.Error()},
		{"by a width", `{{ printf "%1000000d" 1 }}`, errWide.Error()},
		{"by a width that is given", `{{ printf "%*d" 1000000 1 }}`, errWide.Error()},
		{"by replacing", `{{ key "big" | replaceAll "a" (key "big") }}`, errLong.Error()},
		{"by a pattern", `{{ key "small" | regexReplaceAll "(a+)" "` + strings.Repeat("$1", 2000) + `" }}`, errLong.Error()},
		{"a slow pattern", `{{ key "big" | regexMatch "(.{1000})b" }}`, "would take too long"},
		{"by joining", `{{ key "small" | split "a" | join (key "big") }}`, errLong.Error()},
		{"by splitting", `{{ key "big" | split "" }}`, errTooLarge.Error()},
		{"a long result", `{{ $x := key "big" }}{{ range loop 20 }}{{ $x }}{{ end }}`, errLong.Error()},
		{"nested JSON", `{{ key "deep" | parseJSON }}`, "more than 1000000 elements"},
		{"nested YAML", `{{ key "deep" | parseYAML }}`, "more than 500000 elements"},
		{"nested YAML of dashes", `{{ key "deeper" | parseYAML }}`, "more than 500000 elements"},
		{"lists in each other", `{{ key "nested" | parseJSON }}`, errNested.Error()},
		{"a loop to the largest number", `{{ range loop -1 9223372036854775807 }}{{ end }}`, errSteps.Error()},
		{"indented JSON", `{{ key "wide" | parseJSON | toJSONPretty }}`, errLong.Error()},
		{"indented JSON as it is", `{{ key "wide" | parseJSON | toUnescapedJSONPretty }}`, errLong.Error()},
		{"indented YAML", `{{ key "wide" | parseJSON | toYAML }}`, errLong.Error()},
		{"aliases of YAML", `{{ key "laughs" | parseYAML }}`, "not valid YAML"},
		{"by escaping", `{{ $x := "\\" }}{{ range loop 60 }}{{ $x = js $x }}{{ end }}`, errLong.Error()},
		{"by a width of another type", `{{ printf "%*d" (parseInt "1000000") 1 }}`, errWide.Error()},
		{"many texts", `{{ $b := key "big" }}` + strings.Repeat(`{{ $x := printf "%s%s" $b $b }}`, 200), errAllocated.Error()},
		{"repeated", `{{ sprig_repeat 9223372036854775807 "ab" }}`, errLong.Error()},
		{"indented", `{{ key "small" | replaceAll "a" "\n" | sprig_indent 100000 }}`, errLong.Error()},
		{"wrapped", `{{ sprig_wrapWith 1 (key "big") (key "small") }}`, errLong.Error()},
		{"replaced", `{{ sprig_replace "a" (key "big") (key "small") }}`, errLong.Error()},
		{"joined", `{{ sprig_join (key "big") (sprig_splitList "a" (key "small")) }}`, errLong.Error()},
		{"numbers of sprig", `{{ sprig_until 9223372036854775807 }}`, errSteps.Error()},
		{"numbers whose sum overflows", `{{ sprig_untilStep 0 9223372036854775807 4611686018427387904 }}`, errSteps.Error()},
		{"a text of numbers from 1", `{{ sprig_seq 9007199254740993 }}`, errSteps.Error()},
		{"a text of numbers", `{{ sprig_seq -9223372036854775808 3 9223372036854775807 }}`, errSteps.Error()},
		{"each with each", `{{ sprig_uniq (sprig_splitList "a" (key "small")) }}`, "up to 10000 elements"},
		{"a map that sprig puts into itself", `{{ $m := sprig_dict }}{{ $m = sprig_set $m "a" $m }}{{ toJSON $m }}`, errNested.Error()},
		{"a list that grows in a map", `{{ $a := sprig_dict }}{{ $m := $a }}` + strings.Repeat(`{{ $m = sprig_dict "a" $m "b" $m }}`, 20) +
			`{{ $_ := sprig_set $a "x" (key "small") }}{{ $y := print $m }}`, errTooLarge.Error()},
		{"a map of itself", `{{ $m := parseJSON "{}" }}{{ $x := mergeMap $m (explodeMap $m) }}{{ scratch.Set "m" $m }}{{ scratch.MapSet "m" "m" $m }}{{ scratch.Get "m" }}`, errNested.Error()},
		{"long text", strings.Repeat("x", MaxTemplate+1), "the limit is"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := render(t.Context(), Template{Name: "t", Text: tc.text})
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
	t.Run("a map of itself", func(t *testing.T) {
		text := `{{ $m := map "a" (getv "/big") }}{{ range seq 1 60 }}{{ $m = map "a" $m "b" $m }}{{ end }}`
		if err := render(t.Context(), Template{Name: "t", Text: text, Functions: Confd}); !errors.Is(err, errTooLarge) {
			t.Error(err)
		}
		var empty []any
		for range 16 {
			empty = []any{empty, empty}
		}
		if measure(empty, 1<<10) == nil {
			t.Error("only texts are counted")
		}
	})
	t.Run("the end of the context", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errors.New("enough"))
		if err := render(ctx, Template{Name: "t", Text: `{{ range loop 10 }}{{ end }}`}); err == nil || err.Error() != "enough" {
			t.Error(err)
		}
	})
}

// TestNewConfd renders with the functions that confd has since 0.41, as its documentation describes them.
func TestNewConfd(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "part.tmpl"), []byte(`<{{ .n }}{{ getv "/a" }}>`), 0o600); err != nil {
		t.Fatal(err)
	}
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		`{{ default "d" "" }}{{ default "d" "x" }}{{ coalesce "" 0 "c" }}{{ ternary "a" "b" false }}{{ empty 0 }}`:                        "dxcbtrue",
		`{{ toJson (dict "b" 1 "a" "x") }}{{ index (fromJson "{\"a\":1}") "a" }}{{ toPrettyJson (list 1) }}`:                              "{\"a\":\"x\",\"b\":1}1[\n  1\n]",
		`{{ indent 2 "a\nb" }}{{ indent 2 "" }}{{ nindent 1 "a" }} {{ quote "a" }} {{ squote "a" }}`:                                      "  a\n  b\n a \"a\" 'a'",
		`{{ regexMatch "^a" "ab" }} {{ regexFind "[0-9]+" "v12.3" }} {{ regexReplaceAll "[^a-z]" "a b" "_" }}`:                            "true 12 a_b",
		`{{ trimPrefix "service-a" "service-" }} {{ repeat 3 "-" }} {{ nospace "a b" }}`:                                                  "a --- ab",
		`{{ snakecase "settingName" }} {{ camelcase "app_setting_name" }} {{ camelcase "HTTPServer" }} {{ kebabcase "ServiceName" }}`:     "setting_name appSettingName httpServer service-name",
		`{{ $d := dict "b" 1 "a" 2 }}{{ hasKey $d "a" }} {{ keys $d }} {{ values $d }} {{ append (list 1) 2 }} {{ pluck "a" $d (dict) }}`: "true [a b] [2 1] [1 2] [2]",
		`{{ sha256sum "x" | len }} {{ include "part.tmpl" (dict "n" 1) }}{{ include "part.tmpl" (dict "n" 2) }} {{ hostname }}`:           "64 <11><21> " + host,
	} {
		got, err := Render(t.Context(), Template{Name: filepath.Join(dir, "main.tmpl"), Text: text, Functions: Confd}, values{"/a": "1"})
		if err != nil || string(got.Text) != want {
			t.Errorf("%s\n got %q, %v\nwant %q", text, got.Text, err, want)
		}
	}
	for text, want := range map[string]string{
		`{{ include "../x" }}`:       "below the directory",
		`{{ include "none" }}`:       "no such file",
		`{{ lookupIP "localhost" }}`: "it reads something else than the store (the network)",
	} {
		if _, err := Render(t.Context(), Template{Name: filepath.Join(dir, "main.tmpl"), Text: text, Functions: Confd}, values{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// A template that comes from the store must not tell its author what is on this host, or above its prefix.
func TestForeignTemplates(t *testing.T) {
	store := values{"/app/a": "1", "/secret": "hunter2"}
	for _, text := range []string{
		`{{ env "HOME" }}`, `{{ mustEnv "HOME" }}`, `{{ envOrDefault "HOME" "" }}`, `{{ file "/etc/hostname" }}`, `{{ key "../secret" }}`, `{{ key "/secret" }}`,
	} {
		if got, err := Render(t.Context(), Template{Name: "t", Text: text, Prefix: "/app", Foreign: true}, store); err == nil {
			t.Errorf("%s: got %q", text, got.Text)
		}
	}
	for _, text := range []string{`{{ getenv "HOME" }}`, `{{ fileExists "/etc/hostname" }}`, `{{ include "x" }}`} {
		if got, err := Render(t.Context(), Template{Name: "t", Text: text, Functions: Confd, Foreign: true}, store); err == nil {
			t.Errorf("%s: got %q", text, got.Text)
		}
	}
}

func TestStoredTemplateKnowsTheNamesOfItsHost(t *testing.T) {
	host, _ := os.Hostname()
	self := func(context.Context) (string, error) { return "web1-abc", nil }
	for _, set := range []Functions{Consul, Confd} {
		got, err := Render(t.Context(), Template{Name: "t", Text: "{{ self }} {{ hostname }}", Functions: set, Foreign: true, Self: self}, values{})
		if err != nil || string(got.Text) != "web1-abc "+host {
			t.Errorf("%s: got %q, %v", set, got.Text, err)
		}
	}
}

// The result says what it depends on, also if it failed, and who may read it.
func TestUsed(t *testing.T) {
	store := values{"/a": "1", "/secret": "x", "/d/x": "1"}
	text := `{{ key "a" }}{{ key "none" }}{{ if key "secret" }}{{ end }}{{ range ls "d" }}{{ end }}`
	got, err := Render(t.Context(), Template{Name: "t", Text: text}, store)
	if missing, ok := errors.AsType[*MissingError](err); !ok || missing.Paths[0] != "/none" {
		t.Fatal(err)
	}
	if got.Mode != 0o640 {
		t.Errorf("mode %04o", got.Mode)
	}
	for path, want := range map[string]struct{ uses, there bool }{
		"/a": {true, true}, "/none": {true, false}, "/d/x": {true, true}, "/d/new": {true, false}, "/other": {false, false}, "/dd": {false, false},
	} {
		if v, uses := got.Used.Version(path); uses != want.uses || v.IsZero() == want.there {
			t.Errorf("%s: %v, %v", path, v, uses)
		}
	}
	if common := common(got.Used.paths()); common != "/" {
		t.Errorf("common prefix %s", common)
	}
	if got := shared(shared("", "/a/b/c"), "/a/b/d"); got != "/a/b" {
		t.Error(got)
	}
	if got := (&Used{versions: map[string]record.Version{"/x": {HLC: 5 << 16}}}).latest().Time(); !got.Equal(time.UnixMilli(5)) {
		t.Error(got)
	}
}
