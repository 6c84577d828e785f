package template

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"go.yaml.in/yaml/v3"

	"syncagent/internal/test/testkit"
)

// Texts are made of these, which look like something else to a parser.
var fragments = []string{
	"", "a", "word ", " ", "\n", "\n", "\t", "\r", "ä", "💻", "\u00a0", "\u0085", "\u2028", "\ufeff", "\x00", "\x1b", "\x7f", `"`, "'", `\`, "$", "`",
	"#", ": ", "- ", "?", "&", "*", "!", "|", ">", "%", "{", "]", ",", "=", "<<", "~", "---", "...", "/", ".", "_", "+", "null", "no", "y", "On", "true",
	"0", "1", "08", "1.10", "e", "1e999", "0x", "0o", "5a5a5a5a5a5a5a5a5a5a", "10:20", "2024-13-06", ".inf", "%!", "<nil>", strings.Repeat("long ", 20),
}

var sampleNumbers = strings.Fields("0 -1 8080 1000000 9007199254740993 -9223372036854775808 0.0 1.10 -2.5 0.00001 1e-7 1.5E+300 3.0")

// generator draws documents, as encoding/json would decode them with UseNumber.
type generator struct {
	*rand.Rand
	forTOML bool // no null, and no empty name, which the reader of this test gets wrong in a list
}

func (g generator) text() (text string) {
	for range g.IntN(4) + g.IntN(2) {
		text += fragments[g.IntN(len(fragments))]
	}
	return text
}

func (g generator) object(depth int) map[string]any {
	m := map[string]any{}
	for range g.IntN(4) {
		if name := g.text(); name != "" || !g.forTOML {
			m[name] = g.value(depth + 1)
		}
	}
	return m
}

func (g generator) value(depth int) any {
	switch kind := g.IntN(10); {
	case kind == 0 && depth < 4:
		return g.object(depth)
	case kind == 1 && depth < 4:
		list := []any{}
		for range g.IntN(4) {
			list = append(list, g.value(depth+1))
		}
		return list
	case kind == 2 && !g.forTOML:
		return nil
	case kind == 3:
		return g.IntN(2) == 0
	case kind == 4, kind == 5:
		return json.Number(sampleNumbers[g.IntN(len(sampleNumbers))])
	}
	return g.text()
}

// flowYAML writes a document as YAML that is not JSON.
func flowYAML(v any) string {
	var parts []string
	switch v := v.(type) {
	case nil:
		return "~"
	case string:
		return strconv.QuoteToASCII(v)
	case []any:
		for _, item := range v {
			parts = append(parts, flowYAML(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			parts = append(parts, "? "+flowYAML(name)+" : "+flowYAML(v[name]))
		}
		return "{" + strings.Join(parts, ", ") + "} # YAML\n"
	}
	return fmt.Sprint(v)
}

// normalised returns a decoded document with int64 for its integers, float64 for its other numbers, and one type of list.
func normalised(v any) any {
	switch v := v.(type) {
	case json.Number:
		if i, err := v.Int64(); err == nil {
			return i
		}
		f, _ := v.Float64()
		return f
	case int:
		return int64(v)
	case map[string]any:
		m := map[string]any{}
		for name, element := range v {
			m[name] = normalised(element)
		}
		return m
	}
	items, err := elements(v)
	if err != nil {
		return v
	}
	list := []any{}
	for _, item := range items {
		list = append(list, normalised(item))
	}
	return list
}

func readJSON(text []byte, to any) error {
	d := json.NewDecoder(strings.NewReader(string(text)))
	d.UseNumber()
	return d.Decode(to)
}

// What a parser reads and an encoder writes is the same document to a consumer, whatever follows it in the file.
func TestDocumentsSurviveEachParserAndEncoder(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	type pair struct {
		set           Functions
		parse, encode string
	}
	var pairs []pair
	for _, parse := range []string{`key "j" | parseJSON`, `key "j" | sprig_fromJson`, `key "j" | parseYAML`, `key "y" | parseYAML`} {
		for encode := range strings.FieldsSeq(`toJSON toJSONPretty toUnescapedJSON toUnescapedJSONPretty sprig_toJson sprig_toPrettyJson
			sprig_toRawJson toTOML toYAML toYAML|indent_2 toYAML|sprig_nindent_2 toYAML|parseYAML|toJSON`) {
			pairs = append(pairs, pair{Consul, parse, strings.ReplaceAll(encode, "_2", " 2")})
		}
	}
	for _, parse := range []string{`getv "/j" | json`, `getv "/j" | fromJson`, `index (printf "[%s]" (getv "/j") | jsonArray) 0`} {
		pairs = append(pairs, pair{Confd, parse, "toJson"}, pair{Confd, parse, "toPrettyJson"})
	}
	for _, p := range pairs {
		read, rounds := readJSON, 5
		switch {
		case p.encode == "toTOML":
			read, rounds = toml.Unmarshal, 40
		case strings.HasPrefix(p.encode, "toYAML"):
			read, rounds = yaml.Unmarshal, 40
		}
		if strings.HasSuffix(p.encode, "toJSON") {
			read = readJSON
		}
		for range rounds {
			document := generator{random, p.encode == "toTOML"}.object(0)
			source, _ := json.Marshal(document)
			text := "{{ " + p.parse + " | " + p.encode + " }}" + strings.Repeat("\n", random.IntN(3))
			got, err := Render(t.Context(), Template{Name: "t", Functions: p.set, Text: text}, values{"/j": string(source), "/y": flowYAML(document)})
			back := map[string]any{}
			if err == nil {
				err = read(got.Text, &back)
			}
			if err != nil || !reflect.DeepEqual(normalised(back), normalised(document)) {
				t.Fatalf("%q of %s\ngives %q, %v\nwhich is read as %#v", text, source, got.Text, err, back)
			}
		}
	}
}

func TestShellReadsQuotedTextsBack(t *testing.T) {
	g := generator{Rand: rand.New(rand.NewPCG(testkit.Seed(t), 0))}
	var script, want strings.Builder
	for range 300 {
		text := g.text()
		got, err := Render(t.Context(), Template{Name: "t", Text: `V={{ key "v" | shellQuote }}`}, values{"/v": text})
		if err != nil && !strings.ContainsAny(text, "\r\x00\x1b\x7f\u0085\ufeff") {
			t.Errorf("%q: %v", text, err)
		}
		if err == nil {
			script.WriteString(string(got.Text) + "\nprintf '%s\\0' \"$V\"\n")
			want.WriteString(text + "\x00")
		}
	}
	if got, err := exec.CommandContext(t.Context(), "sh", "-c", script.String()).Output(); err != nil || string(got) != want.String() {
		t.Errorf("got %q, %v\nwant %q", got, err, want.String())
	}
}
