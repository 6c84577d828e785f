package template

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"text/template"
	"time"

	"syncagent/internal/test/testkit"
)

// allocatedBy returns the bytes that the process allocates while fn runs. Its callers are not parallel tests.
func allocatedBy(fn func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Each of these would take gigabytes if it were refused only after the call.
func TestG10_TemplatesAreRefusedBeforeTheCall(t *testing.T) {
	testkit.Slow(t)
	const prefix = `{{ $a := sprig_repeat 4000000 "<" }}{{ $l := sprig_until 250000 }}`
	many := strings.Repeat(" $a", 300)
	cases := map[string]string{
		"a pattern that repeats its match": `{{ regexReplaceAll "(.+)" (sprig_repeat 1000 "$1") $a }}`,
		"a pattern of many groups":         `{{ regexReplaceAll (sprig_repeat 10000 "(a?)") "" "aaa" }}`,
		"a pattern of many repetitions":    `{{ regexMatch (sprig_repeat 3000 "a{1000}") "" }}`,
		"a width for each element":         `{{ printf "%999v%999[1]v%999[1]v" $l }}`,
		"many lists":                       `{{ sprig_concat` + strings.Repeat(" $l", 300) + ` }}`,
		"a key of many segments":           `{{ explodeMap (sprig_dict (sprig_repeat 4000000 "a/") 1) }}`,
		"a method that doubles":            `{{ $t := sprig_toDate "2006-01-02" "2026-01-22" }}{{ $x := "2 " }}{{ range 60 }}{{ $x = $t.Format (print $x) }}{{ $x = $t.Format $x }}{{ end }}`,
		"a long version":                   `{{ $v := (sprig_semver "1.0.0").SetMetadata (sprig_repeat 4000000 "a") }}` + strings.Repeat(`{{ $x := $v.String }}`, 300),
		"texts that wait for each other":   `{{ define "x" }}{{ . }}{{ . }}{{ . }}{{ executeTemplate "x" . }}{{ end }}{{ template "x" $a }}`,
		"a deep stack":                     `{{ define "x" }}` + strings.Repeat(`{{if 1}}`, 30_000) + `{{ template "x" }}` + strings.Repeat(`{{end}}`, 30_001) + `{{ template "x" }}`,
		"comparing a map in itself":        `{{ $s := scratch }}{{ $s.Set "s" $s }}{{ eq $s $s }}`,
	}
	for name := range strings.FieldsSeq("print println html js urlquery sprig_cat sprig_quote sprig_squote") {
		cases[name] = "{{ " + name + many + " }}"
	}
	for name, text := range cases {
		t.Run(name, func(t *testing.T) {
			var err error
			bytes := allocatedBy(func() { _, err = Render(t.Context(), Template{Name: "t", Text: prefix + text}, values{}) })
			if err == nil || bytes > 300<<20 {
				t.Errorf("it allocated %d MiB, and ended with: %.300v", bytes>>20, err)
			}
		})
	}
}

// What a function makes inside of its result counts, because variables keep it.
func TestG10_NestedResultsAreCharged(t *testing.T) {
	store := values{"/j": "[[" + strings.Repeat(`{"a":1},`, 1000) + "1]]"}
	for _, call := range []string{`parseJSON (key "j")`, `parseYAML (key "j")`, `sprig_deepCopy $j`} {
		r, err := newRun(t.Context(), Template{Name: "t", Text: `{{ $j := parseJSON (key "j") }}{{ range 9 }}{{ $x := ` + call + ` }}{{ end }}`}, store, time.Time{})
		if err != nil {
			t.Fatal(err)
		}
		r.allocated = maxAllocated - 1<<20 // the rest is in use
		if _, err := r.execute(); !errors.Is(err, errAllocated) {
			t.Errorf("%s: %v", call, err)
		}
	}
}

func TestComparisonsAreThoseOfTextTemplate(t *testing.T) {
	pair := &Pair{}
	operands := []any{nil, "a", "b", 1, 2, int64(1), uint64(1), -1, 1.0, true, []any{"hunter2"}, []any(nil), map[string]any{"a": "hunter2"},
		map[string]any(nil), pair, &Pair{}, (*Pair)(nil), KV{"a", "hunter2"}}
	const text = `{{ eq .A .B }} {{ ne .A .B }} {{ eq .A .B .A }} {{ eq .A nil }} {{ .A | eq .None }}`
	theirs, ours := template.Must(template.New("").Parse(text)), template.Must(template.New("").Funcs(builtins).Parse(text))
	for _, a := range operands {
		for _, b := range operands {
			var want, got strings.Builder
			data := map[string]any{"A": a, "B": b}
			err := ours.Execute(&got, data)
			x, isNumber := numberOf(a)
			if y, ok := numberOf(b); ok && isNumber { // we compare by value, as text/template does for floats
				data = map[string]any{"A": x.float, "B": y.float}
			}
			wantErr := theirs.Execute(&want, data)
			if got.String() != want.String() || (err == nil) != (wantErr == nil) || strings.Contains(fmt.Sprint(err), "hunter2") {
				t.Errorf("%#v and %#v: got %q, %v; want %q, %v", a, b, got.String(), err, want.String(), wantErr)
			}
		}
	}
}

// collecting are loops that fill the map $m. They take the number of rounds.
var collecting = map[string]string{
	"scratch": `{{ range loop %d }}{{ scratch.MapSet "m" (print .) "v" }}{{ end }}{{ $m := scratch.Get "m" }}`,
	"set":     `{{ $m := sprig_dict }}{{ range loop %d }}{{ $_ := sprig_set $m (print .) "v" }}{{ end }}`,
	"set if missing": `{{ $m := sprig_dict }}{{ range loop %d }}
		{{- if not (sprig_hasKey $m (print .)) }}{{ $m = sprig_set $m (print .) "v" }}{{ end }}{{ end }}`,
	"set in a group": `{{ $all := sprig_dict }}{{ range loop %d }}{{ $g := sprig_get $all "g" | sprig_default sprig_dict }}
		{{- $_ := sprig_set $all "g" (sprig_set $g (print .) "v") }}{{ end }}{{ $m := $all.g }}`,
	"merge":       `{{ $m := sprig_dict }}{{ range loop %d }}{{ $m = mergeMap $m (sprig_dict (print .) "v") }}{{ end }}`,
	"sprig merge": `{{ $m := sprig_dict }}{{ range loop %d }}{{ $m = sprig_merge $m (sprig_dict (print .) "v") }}{{ end }}`,
}

func collect(t testing.TB, loop string, n int) {
	got, err := Render(t.Context(), Template{Name: "t", Text: fmt.Sprintf(loop, n) + "{{ len $m }}"}, values{})
	if err != nil || string(got.Text) != fmt.Sprint(n) {
		t.Fatalf("got %q, %v", got.Text, err)
	}
}

// Collecting entries must not measure all earlier ones at each step.
func TestCollectingIsLinear(t *testing.T) {
	testkit.Slow(t)
	for name, loop := range collecting {
		small, large := allocatedBy(func() { collect(t, loop, 300) }), allocatedBy(func() { collect(t, loop, 3000) })
		if large > 15*small {
			t.Errorf("%s: ten times the entries allocate %d times as much", name, large/small)
		}
	}
}

func BenchmarkCollectWithSet(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				collect(b, collecting["set"], n)
			}
		})
	}
}

// Nothing measures a map while it is filled, so whatever walks it afterwards has to.
func TestG10_CollectedMapsAreMeasuredBeforeTheyAreWalked(t *testing.T) {
	t.Parallel()
	const inItself = `{{ $m := sprig_dict }}{{ $_ := sprig_set $m "m" $m }}`
	for _, use := range []string{"$m", "toJSON $m", "print $m", `printf "%v" $m`, "sprig_deepCopy $m", "mergeMap sprig_dict $m", "sprig_merge $m $m"} {
		_, err := Render(t.Context(), Template{Name: "t", Text: inItself + "{{ " + use + " }}"}, values{})
		if !errors.Is(err, errNested) {
			t.Errorf("%s: %v", use, err)
		}
	}
}
