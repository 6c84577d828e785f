package template

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

var documents = values{
	"/json": `{"host":"db1","port":5432,"seven":7,"zero":0.00,"price":1.10,"tiny":0.00001,"exp":1e-7,"id":9007199254740993,"next":9007199254740992,
		"huge":123456789012345678901234,"ports":[80,443],"none":null,"empty":[],"blank":"","db":{"user":"hunter2"},"off":false}`,
	"/yaml": "version: 1.10\nzip: 01067\nphone: +4930123456\ncommit: 5123e10\naccount: 4711_0815\nlong: 123456789012345678901234\n" +
		"debug: no\ntls: On\nplain: false\nzero: 0.0\nseven: 7\nhalf: .5\nmode: 0644\ny: 1\nn: 2\non: 3\nnone:\n",
	"/null": "null\n", "/blank": "", "/echo": "16\n", "/latin": "hunter2\xe9", "/pem": "BEGIN\nEND\n", "/list/a": "1",
}

// result is a template and its text, or "!" and a part of its error. The dot is /json, and in the functions of consul-template $y is /yaml.
type result struct{ text, want string }

func checkResults(t *testing.T, set Functions, results []result) {
	t.Helper()
	for _, r := range results {
		got, err := renderWithDocuments(t, set, r.text)
		reason, fails := strings.CutPrefix(r.want, "!")
		switch {
		case err == nil && (fails || got != r.want), err != nil && (!fails || !strings.Contains(err.Error(), reason)):
			t.Errorf("%s\n got %q, %v\nwant %q", r.text, got, err, r.want)
		case err != nil && (strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), " _") || strings.Contains(err.Error(), "<_")):
			t.Errorf("%s: the error has a value or an added call: %v", r.text, err)
		}
	}
}

func renderWithDocuments(t *testing.T, set Functions, text string) (string, error) {
	start := `{{ $y := key "yaml" | parseYAML }}{{ with key "json" | parseJSON }}`
	if set == Confd {
		start = `{{ with json (getv "/json") }}`
	}
	got, err := Render(t.Context(), Template{Name: "t", Functions: set, Text: start + text + "{{ end }}"}, documents)
	return string(got.Text), err
}

func TestAbsentFields(t *testing.T) {
	const absent = "!not there, or null"
	both := []result{
		{`{{ if .x }}a{{ else }}b{{ end }}{{ with .x }}a{{ else }}b{{ end }}{{ or .x .none "c" }}{{ not .x }}{{ and .x 1 | not }}`, "bbctruetrue"},
		{`{{ eq .x "a" }} {{ ne .x "" }} {{ eq .x nil }} {{ eq .none nil }} {{ eq .host nil }}`, "false true true true false"},
		{`{{ eq (print .x) "<nil>" }} {{ eq (print .db) "<nil>" }} {{ eq (printf "%v" .none) "<nil>" }}`, "true false true"},
		{`{{ $v := .x }}{{ if $v }}a{{ end }}{{ if (.none).a }}a{{ end }}{{ with index . "x" }}a{{ end }}`, ""},
		{`{{ range .empty }}a{{ else }}none{{ end }}{{ with .x }}{{ range . }}a{{ end }}{{ end }}`, "none"},
		{`{{ range .x }}{{ end }}`, "!{{ range .x }}: the list is not there"},
		{`{{ range $i, $v := .none }}{{ else }}{{ end }}`, "!{{ if ne .none nil }}{{ range .none }}"},
		{`{{ $v := index . "x" }}{{ range $v }}{{ end }}`, absent},
		{`{{ len .x }}`, absent}, {`{{ len .none }}`, absent}, {`{{ index .none "a" }}`, absent}, {`{{ slice .x 1 }}`, absent}, {`{{ lt .x 1 }}`, absent},
		{`{{ .x | shellQuote }}`, "!<shellQuote .x>"},
	}
	checkResults(t, Consul, append(both, []result{
		{`{{ toJSON .none }} {{ toYAML .none }} {{ sprig_dict "a" nil | toJSON }} {{ sprig_without (sprig_list 1 nil) nil }}`, `null null {"a":null} [1]`},
		{`{{ sprig_default "d" .x }}{{ sprig_coalesce .x .none "c" }}{{ sprig_ternary "t" .x true }}{{ sprig_kindIs "invalid" .none }}`, "dcttrue"},
		{`{{ with sprig_dict "a" .x }}{{ or .a "d" }}{{ end }}{{ sprig_list .x 1 | sprig_compact }}`, "d[1]"},
		{`{{ sprig_dict "a" .x | toJSON }}`, absent}, {`{{ sprig_list .x | toYAML }}`, absent}, {`{{ sprig_list .x | sprig_join "" }}`, absent},
		{`{{ scratch.MapSet "m" "a" .x }}{{ scratch.Get "m" | toJSON }}`, absent},
		{`{{ sprig_get . "x" }}`, absent}, {`{{ sprig_get . "x" | toJSON }}`, absent},
		{`{{ eq (sprig_get . "x") "" }} {{ sprig_get . "x" | sprig_default "d" }}`, "true d"},
		{`{{ $m := splitToMap "," "=" "a=,b=1" }}[{{ $m.a }}]{{ $m.b }} {{ $m.x | eq "" }} {{ or $m.x "d" }} {{ .db.user | len }}`, "[]1 true d 7"},
		{`{{ with splitToMap "," "=" "a=1" }}{{ .x | toJSON }}{{ end }}`, "!<toJSON .x>"},
		{`{{ index (splitToMap "," "=" "a=1") "x" }}`, absent}, {`{{ print (sprig_split "/" "a")._1 }}`, absent},
		{`{{ range (tree "list" | byKey).x }}{{ end }}`, absent},
		{`{{ range sprig_slice .empty }}{{ end }}{{ sprig_rest .empty | toJSON }}`, "[]"},

		{`{{ with key "null" | parseJSON }}{{ end }}`, "!it parses as null: if the value is optional, read it with a default; the value is /null"},
		{`{{ with key "null" | trimSpace | parseYAML }}{{ end }}`, "!parses as null"},
		{`{{ with key "null" | sprig_fromJson }}{{ end }}`, "!parses as null"},
		{`{{ with key "blank" | parseJSON }}{{ end }}`, "!it is empty"},
		{`{{ keyOrDefault "x" "" }}{{ key "blank" | parseInt }}`, "!it is empty"}, {`{{ parseBool .blank }}`, "!it is empty"},
		{`{{ with keyOrDefault "null" "{}" | parseJSON }}a{{ end }}{{ $v := keyOrDefault "x" "" }}{{ with parseJSON $v }}a{{ end }}`, ""},
		{`{{ env "TEMPLATE_TEST_NONE" | parseBool }} {{ keyOrDefault "x" "null" | parseJSON | toJSON }}`, "false null"},
		{`{{ range (key "a" | parseJSON).list }}{{ end }}{{ key "b" | parseInt }}{{ key "c" }}`, "!no value at /a, /b, /c"},
	}...))
	checkResults(t, Confd, append(both, []result{
		{`{{ toJson .none }} {{ default "d" .x.y }} {{ hasKey . "x" }}`, "null d false"},
		{`{{ with json (getv "/null") }}{{ end }}`, "!parses as null"}, {`{{ with jsonArray (getv "/null") }}{{ end }}`, "!parses as null"},
		{`{{ with fromJson (getv "/x" "null") }}a{{ end }}`, ""},
	}...))
}

func TestOnlyADefaultMakesATextOptional(t *testing.T) {
	const empty = "!it is empty"
	checkResults(t, Consul, []result{
		{`{{ $a := key "blank" }}{{ $b := keyOrDefault "x" "" }}{{ $a | parseInt }}`, empty},
		{`{{ $b := keyOrDefault "x" "" }}{{ $a := key "blank" }}{{ $b | parseInt }}`, "0"},
		{`{{ if ne .host "" }}{{ parseInt .blank }}{{ end }}`, empty},
		{`{{ parseBool (keyOrDefault "json" "{}" | parseJSON).blank }}`, empty},
		{`{{ keyOrDefault "x" "blank" | key | parseJSON }}`, empty}, {`{{ trimPrefix "a" (key "blank") | parseInt }}`, empty},
		{`{{ $v := key "blank" }}{{ if $v := "a" }}{{ $v := "" }}{{ end }}{{ parseInt $v }}`, empty},
		{`{{ $v := "" }}{{ if false }}{{ $v = key "json" }}{{ end }}{{ parseJSON $v | len }}`, "0"},
		{`{{ parseInt (trimSpace (keyOrDefault "x" " ")) }} {{ or .x "" | trimSpace | parseBool }}`, "0 false"},
		{`{{ with keyOrDefault "null" "" }}{{ if true }}{{ parseJSON . | toJSON }}{{ end }}{{ end }}`, "null"},
		{`{{ keyOrDefault "x" "a" | parseInt }}`, "!<parseInt>"},

		{`{{ env "TEMPLATE_TEST_NONE" | parseInt }}`, empty}, {`{{ $v := env "TEMPLATE_TEST_NONE" }}{{ loop $v }}`, empty},
		{`{{ envOrDefault "TEMPLATE_TEST_NONE" "" | parseInt }} {{ env "TEMPLATE_TEST_NONE" | parseJSON | len }}`, "0 0"},
	})
	checkResults(t, Confd, []result{
		{`{{ parseBool (getenv "TEMPLATE_TEST_NONE") }} {{ parseBool (getv "/blank" "") }}`, "false false"},
		{`{{ $a := getv "/blank" }}{{ $b := getv "/x" "" }}{{ parseBool $a }}`, empty},
	})
}

func TestParsersDropNothing(t *testing.T) {
	checkResults(t, Consul, []result{
		{`{{ printf "password=a,%s" .db.user | splitToMap "," "=" }}`, "!item 2 has no separator"},
		{`{{ splitToMap "\n" "=" "# note\na=1\n \nb=" | toJSON }}`, `{"a":"1","b":""}`},
		{"{{ parseJSON `[{\"a\":1,\n\"a\":2}]` }}", "!twice in one object, near its line 2"},
		{"{{ parseJSON `{\"a\":{\"a\":\"\\\":\\\\\"},\"b:\":1}` | len }}", "2"},
	})
}

// Each parameter of each function refuses an absent field, unless the function is listed here.
func TestNoFunctionUsesAnAbsentField(t *testing.T) {
	testsOrPassesOn := strings.Fields(`default coalesce ternary empty all any typeOf typeIs typeIsLike kindOf kindIs deepEqual hasKey get dig
		list tuple dict map set append mustAppend push mustPush prepend mustPrepend executeTemplate include print println printf toString`)
	samples := []any{"1", 1, true, []any{"a"}, []string{"a"}, map[string]any{"a": "b"}, []*Pair{}, []KV{}, time.Time{}}
	r, err := newRun(t.Context(), Template{Name: "t", Text: "sprig_"}, values{}, time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	for _, functions := range []map[string]any{r.consul(), r.confd()} {
		for _, name := range slices.Sorted(maps.Keys(functions)) {
			f := &function{reflect.ValueOf(functions[name]), traitsOf(name)}
			var args []any
			for want := range f.fn.Type().Ins() {
				if f.fn.Type().IsVariadic() && len(args) == f.fn.Type().NumIn()-1 {
					want = want.Elem()
				}
				args = append(args, samples[slices.IndexFunc(samples, func(v any) bool { _, ok := convert(v, want); return ok })])
			}
			for i := range args {
				_, err := f.arguments(slices.Replace(slices.Clone(args), i, i+1, nil))
				if err == nil && !slices.Contains(testsOrPassesOn, strings.TrimPrefix(name, "sprig_")) {
					t.Errorf("%s takes an absent field as argument %d", name, i+1)
				}
			}
		}
	}
}

func TestFailuresAreErrors(t *testing.T) {
	const unfit, notation = "!do not fit the format", "!Go's notation"
	both := []result{
		{`{{ printf "%s:%d %s %05d %x %q" .host .port .port .seven .port .port }}`, `db1:5432 5432 00007 1538 "5432"`},
		{`{{ printf "100%%! %s %v %%%s" "%!d(x)" (split "%!" "%!") "!" | len | lt 0 }} {{ printf "%*d" 3 1 }}`, "true   1"},
		{`{{ printf "%d" .host }}`, unfit}, {`{{ printf "%d" .price }}`, unfit}, {`{{ printf "%s %s" .db.user }}`, unfit}, {`{{ printf "%s" 1 2 }}`, unfit},
		{`{{ printf "100%" }}`, unfit}, {`{{ printf "%!" }}`, unfit}, {`{{ printf "%[3]s" "%!" }}`, unfit}, {`{{ printf "%t" .ports }}`, unfit},
		{`{{ printf "%p" .ports }}`, unfit}, {`{{ printf "%d" .off }}`, unfit},
		{`{{ .db }}`, notation}, {`{{ print .db }}`, notation}, {`{{ printf "a%v" .db | toUpper }}`, notation}, {`{{ urlquery .db }}`, notation},
		{`{{ .ports }}`, "[80 443]"}, {`{{ len .price }}`, "!not a number"}, {`{{ range .price }}{{ end }}`, "!can't iterate"},
	}
	checkResults(t, Consul, append(both, []result{
		{`{{ ls "list" }}`, notation}, {`{{ range ls "list" }}{{ . }}{{ end }}`, notation}, {`{{ sprig_quote .db }}`, notation},
		{`{{ sprig_list .db | sprig_join "," }}`, notation}, {`{{ scratch }}`, notation},
		{`{{ sprig_semver "1.2.3" }} {{ (sprig_toDate "2006" "2024").Month }}`, "1.2.3 January"},
		{`{{ sprig_b64dec .db.user }}`, "!base64"}, {`{{ sprig_b32dec .db.user }}`, "!base32"}, {`{{ sprig_b32dec "PA======" }}`, "x"},
		{`{{ sprig_derivePassword 1 .db.user "p" "u" "s" }}`, "!want the type"},
		{`{{ sprig_derivePassword 1 "long" "p" "u" "example.com" }}`, "KimnJijxQeqi0~"},
		{`{{ sprig_decryptAES "secretkey" "30tEfhuJSVRhpG97XCuWgz2okj7L8vQ1s6V9zVUPeDQ=" }}`, "plaintext"},
		{`{{ sprig_decryptAES .db.user "30tEfhuJSVRhpG97XCuWgz2okj7L8vQ1s6V9zVUPeDQ=" }}`, "!password is wrong"},
		{`{{ key "echo" | sprig_atoi }}`, "!white space"}, {`{{ sprig_mul (key "echo") 2 }}`, "!white space"}, {`{{ sprig_float64 "512M" }}`, "!not a number"},
		{`{{ sprig_int "08" }} {{ sprig_int "0x1F" }} {{ sprig_int "2.0" }} {{ sprig_int 2.9 }} {{ sprig_int true }} {{ sprig_add "1" 2 }}`, "8 31 2 2 1 3"},
		{`{{ sprig_int "010" }}`, "!begins with 0"}, {`{{ sprig_int "1.5" }}`, "!not a number"}, {`{{ sprig_int64 .huge }}`, "!64 bits"},
		{`{{ sprig_int .ports }}`, "!not a number"}, {`{{ sprig_mul 0.25 100 }}`, "!fraction"}, {`{{ sprig_addf "a" 1 }}`, "!not a number"},
		{`{{ sprig_ceil "" }}`, "!not a number"}, {`{{ sprig_floor .id }}`, "!too many digits"}, {`{{ sprig_toDecimal "9" }}`, "!octal"},
		{`{{ sprig_addf 1.5 2 }} {{ sprig_divf 10 4 }} {{ sprig_round 1.2345 2 }} {{ sprig_round -1.2 0 }} {{ sprig_floor 1.9 }} {{ sprig_ceil "1.1" }}`, "3.5 2.5 1.23 -1 1 2"},
		{`{{ sprig_duration 95 }} {{ sprig_duration .seven }} {{ sprig_durationRound "2h10m" }}`, "1m35s 7s 2h"},
		{`{{ sprig_duration "1m" }}`, "!seconds"}, {`{{ sprig_durationRound "2 days" }}`, "!want a duration"}, {`{{ sprig_toDate "2006" "x" }}`, "!does not take"},
		{`{{ with sprig_fromJson "{" }}{{ end }}`, "!not valid JSON"}, {`{{ sprig_seq 1 2 3 4 }}`, "!three numbers"},
		{`{{ sprig_first .price }}`, "!want a list"}, {`{{ in .db "user" }}`, "!want a list"}, {`{{ parseFloat "NaN" }}`, "!not a number"},
		{`{{ sprig_nospace "ä ö" }} {{ sprig_initials "Ärger über" }} {{ sprig_trunc 2 "äö" }}`, "äö Äü ä"}, {`{{ sprig_trunc 1 "ä" }}`, "!in two"},
		{`{{ regexReplaceAll "(?P<n>a)" "${1}x$n$$y$0$" "ab" }} {{ "a1b22" | regexReplaceAll "[0-9]+" "<$0>" }}`, "axa$ya$b a<1>b<22>"},
		{`{{ regexReplaceAll "a" (print "$" .db.user) "a" }}`, "!names a group"},
		{`{{ (sprig_split "/" "a/b")._1 }} {{ (sprig_splitn "/" 2 "a/b/c")._1 }} {{ sprig_deepCopy .db | toJSON }}`, `b b/c {"user":"hunter2"}`},
	}...))
	checkResults(t, Confd, append(both, []result{
		{`{{ get "/echo" }}`, notation}, {`{{ reverse "ab" }}`, "!want a list"},
		{`{{ reverse .ports }} {{ range reverse (sortKVByLength (gets "/[bp]*")) }}{{ .Key }}{{ end }} {{ sortByLength (split "bb,a" ",") }}`, "[443 80] /blank/pem [a bb]"},
	}...))
}

func TestNumbers(t *testing.T) {
	both := []result{
		{`{{ .zero }} {{ .price }} {{ .tiny }} {{ .exp }} {{ .id }} {{ .huge }} {{ 1000000.0 }}`, "0.00 1.10 0.00001 1e-7 9007199254740993 123456789012345678901234 1000000.0"},
		{`{{ if .zero }}a{{ end }}{{ with .zero }}a{{ end }}{{ or .zero "d" }} {{ and 1 .zero }} {{ not .price }}`, "d 0.00 false"},
		{`{{ eq .port 5432 }} {{ eq .port 5432.0 }} {{ eq .price 1.1 }} {{ eq .id .next }} {{ gt .id .next }} {{ lt .price 2 }} {{ eq .zero 0 }}`, "true true true false true true true"},
		{`{{ printf "%.0f %.0f %.2f %d %d" .port 3 .price .huge .zero }} {{ printf "%.0f" .id }}`, "5432 3 1.10 123456789012345678901234 0 9007199254740993"},
		{`{{ index .ports .zero }} {{ slice "abcdefgh" .seven }}`, "80 h"},
		{`{{ eq .port "5432" }}`, "!a number and a text"},
	}
	checkResults(t, Consul, append(both, []result{
		{`{{ divide 2 .seven }} {{ parseInt "7" | divide 2 }} {{ divide 2 $y.seven }} {{ sprig_div .seven 2 }} {{ add 0 .seven | divide 2 }}`, "3.5 3 3 3 3.5"},
		{`{{ parseFloat "7" | divide 2 }} {{ sprig_int .seven | divide 2 }} {{ sprig_float64 7 | divide 2 }} {{ sprig_div 7.5 2 }}`, "3.5 3 3.5 3"},
		{`{{ multiply 1024 .port }} {{ multiply 1 .exp }} {{ sprig_mulf 1e21 10 }} {{ maximum 1 1e7 }}`, "5562368 0.0000001 10000000000000000000000 10000000"},
		{`{{ add 1 .id }} {{ sprig_add .id 0 }} {{ modulo 10 .huge }} {{ divide 3 .id }} {{ subtract 5 (parseUint "1") }}`, "9007199254740994 9007199254740993 4 3002399751580331 -4"},
		{`{{ multiply 1e308 10 }}`, "!not finite"}, {`{{ modulo .zero 1 }}`, "!by zero"},
		{`{{ in .ports 443 }} {{ contains 80.0 .ports }} {{ sprig_has 443 .ports }} {{ sprig_without .ports 80 }} {{ sprig_uniq (sprig_list 7 .seven 7.0) }}`, "true true true [443] [7]"},
		{`{{ sprig_deepEqual .ports (sprig_list 80 443) }} {{ len (loop .seven) }} {{ sprig_repeat .seven "-" }} {{ sprig_default 1 .zero }}`, "true 7 ------- 1"},
		{`{{ sprig_pick . "port" "zero" "exp" "ports" | toTOML }}`, "exp = 1e-7\nport = 5432\nports = [80, 443]\nzero = 0.00"},
		{`{{ sprig_dict "a" (multiply 2 1.5) "b" (multiply 2 .seven) | toTOML }}`, "a = 3.0\nb = 14"}, {`{{ sprig_pick . "huge" | toTOML }}`, "!cannot be written"},
		{`{{ sprig_list .tiny .exp .price .huge | toYAML }}`, "- 0.00001\n- 1.0e-7\n- 1.10\n- 123456789012345678901234"},
	}...))
	checkResults(t, Confd, append(both, []result{
		{`{{ div (atoi "7") 2 }} {{ div .seven 2 }} {{ div 1e1 4 }} {{ mul .port 1024 }} {{ seq 6 .seven }}`, "3 3.5 2 5562368 [6 7]"},
		{`{{ mul 9223372036854775807 2 }}`, "18446744073709551614"},
	}...))
}

func TestYAMLKeepsItsTexts(t *testing.T) {
	checkResults(t, Consul, []result{
		{`{{ with $y }}{{ .version }} {{ .zip }} {{ .phone }} {{ .commit }} {{ .account }} {{ .long }} {{ .debug }} {{ .y }}{{ .n }}{{ .on }}{{ end }}`,
			"1.10 01067 +4930123456 5123e10 4711_0815 123456789012345678901234 no 123"},
		{`{{ if or $y.debug $y.plain $y.zero $y.none }}a{{ end }}{{ if $y.tls }}b{{ end }} {{ sprig_ternary 1 2 $y.debug }} {{ eq $y.debug false }}`, "b 2 true"},
		{`{{ eq $y.version "1.10" }} {{ $y.version | replaceAll "." "_" }} {{ printf "%s %t" $y.zip $y.tls }} {{ add 1 $y.mode }} {{ multiply 2 $y.half }}`, "true 1_10 01067 true 421 1"},
		{`{{ sprig_pick $y "version" "zip" "debug" "tls" "seven" "half" "none" | toJSON }}`,
			`{"debug":false,"half":0.5,"none":null,"seven":7,"tls":true,"version":1.10,"zip":"01067"}`},
		{`{{ $m := parseYAML "10: a\n9: b" }}{{ range $m }}{{ . }}{{ end }} {{ index $m 9 }}{{ index $m "10" }} {{ toJSON $m }}`, `ba ba {"10":"a","9":"b"}`},
		{`{{ parseYAML "---\na: 1\n---\n" | toJSON }} {{ parseYAML "[!!str 1, 'no', !!bool yes, !!binary aGk=]" | toJSON }}`, `{"a":1} ["1","no",true,"hi"]`},
		{`{{ parseYAML "[1e-7]" | toYAML }} {{ parseYAML "a: 1e-7" | toYAML }}`, "- 1.0e-7 a: 1e-7"},
		{`{{ $t := "a: 1\n---\nb: 2" }}{{ parseYAML $t }}`, "!a second document begins, near its line 2"},
		{`{{ printf "a: !%s x" .db.user | parseYAML }}`, "!has a tag"}, {`{{ printf "a: &%s" .db.user | parseYAML }}`, "!an anchor"},
		{`{{ printf "%s: 1\n%[1]s: 2" .db.user | parseYAML }}`, "!already set"}, {`{{ parseYAML "!!int a" }}`, "!does not fit its tag"},
	})
}

func TestEncoders(t *testing.T) {
	both := []result{
		{`{{ shellQuote "it's $a \"\\" }} {{ shellQuote .price }}`, `"it's \$a \"\\" "1.10"`}, {`{{ shellQuote "a\r" }}`, "!control characters"},
	}
	checkResults(t, Consul, append(both, []result{
		{`{{ sprig_dict "a" (key "pem") "b" (key "pem") | toYAML }}`, "a: |\n  BEGIN\n  END\nb: \"BEGIN\\nEND\\n\""},
		{"{{ with .host }}{{ sprig_dict \"a\" (key \"pem\") | toYAML | indent 1 }}{{ end }}\n", " a: |\n   BEGIN\n   END\n"},
		{"{{ sprig_list \"a\\n\\n\" | toYAML }}\n\n", "- \"a\\n\\n\"\n\n"},
		{`{{ sprig_dict "<<" "=" "a" "0x5a5a5a5a5a5a5a5a5a5a" "b" "2024-13-45" "c" "0b12" "d" "x\u00a0" | toYAML }}`,
			"\"<<\": \"=\"\na: \"0x5a5a5a5a5a5a5a5a5a5a\"\nb: \"2024-13-45\"\nc: 0b12\nd: x\u00a0"},
		{`{{ key "latin" | toJSON }}`, "!UTF-8"}, {`{{ sprig_dict (key "latin") 1 | toTOML }}`, "!UTF-8"}, {`{{ key "latin" | toUpper }}`, "!UTF-8"},
		{`{{ printf "\"%s\"" (key "latin") | parseJSON }}`, "!UTF-8"}, {`{{ parseJSON "\"\\ud83d\"" }}`, "!half of a character"},
		{`{{ sprig_pick . "none" | toTOML }}`, "!TOML has no null"}, {`{{ sprig_squote "w'o'rd" }}`, "!shellQuote"},
		{`{{ $d := parseJSON "{\"off\":true,\"zero\":3,\"blank\":\"x\",\"new\":1}" }}{{ sprig_merge (sprig_pick . "off" "zero" "blank") $d | toJSON }}`,
			`{"blank":"","new":1,"off":false,"zero":0.00}`},
		{`{{ $own := mergeMap sprig_dict . }}{{ $_ := mergeMapWithOverride $own (parseJSON "{\"db\":{\"user\":\"b\"}}") }}{{ $own.db.user }} {{ .db.user }}`, "b hunter2"},
	}...))
	checkResults(t, Confd, append(both, []result{{`{{ getv "/latin" | toJson }}`, "!UTF-8"}, {`{{ squote "'" }}`, "!shellQuote"}}...))
}
