package config

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/text/usertext"
)

// schema is the part of JSON Schema that the configuration needs.
type schema struct {
	Draft       string             `json:"$schema,omitempty"`
	Title       string             `json:"title,omitempty"`
	Description string             `json:"description,omitempty"`
	Type        []string           `json:"type"`
	Enum        []*string          `json:"enum,omitempty"`
	Pattern     string             `json:"pattern,omitempty"`
	Minimum     *int               `json:"minimum,omitempty"`
	Maximum     *int               `json:"maximum,omitempty"`
	Default     json.RawMessage    `json:"default,omitempty"`
	Items       *schema            `json:"items,omitempty"`
	Required    []string           `json:"required,omitempty"`
	Properties  map[string]*schema `json:"properties,omitempty"`
	Additional  *bool              `json:"additionalProperties,omitempty"`
}

// schemaText returns configs/syncagent.schema.json.
func (c comments) schemaText(t *testing.T) string {
	root := c.schemaOf(reflect.TypeFor[Config]())
	root.Draft, root.Title = "http://json-schema.org/draft-07/schema#", "Configuration of a syncagent"
	var out strings.Builder
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(root); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

var boolSchema = schema{
	Type: []string{"boolean", "string", "integer"}, Pattern: `^([01tTfF]|true|True|TRUE|false|False|FALSE)$`, Minimum: new(0), Maximum: new(1),
}

// wordSchemas say how the types that are not texts are written. A pattern holds for a string, and the bounds hold for a number.
var wordSchemas = map[reflect.Type]schema{
	reflect.TypeFor[bool]():   boolSchema,
	reflect.TypeFor[Choice](): {Type: boolSchema.Type, Pattern: boolSchema.Pattern + "|^$", Minimum: new(0), Maximum: new(1)},
	reflect.TypeFor[Duration](): {
		Type: []string{"string", "integer"}, Pattern: `^[-+]?(0|[0-9]+[dw]|([0-9.]+(ns|us|µs|μs|ms|s|m|h))+)$`, Minimum: new(0), Maximum: new(0),
	},
	reflect.TypeFor[int]():      {Type: []string{"integer", "string"}, Pattern: `^[-+]?[0-9]+$`},
	reflect.TypeFor[Size]():     {Type: []string{"string", "integer"}, Pattern: `^\s*[0-9]+\s*([KMGT](iB?)?|B)?$`, Minimum: new(0)},
	reflect.TypeFor[FileMode](): {Type: []string{"string", "integer"}, Pattern: `^((0o)?[0-9]{3,4})?$`, Minimum: new(0)},
	reflect.TypeFor[Share]():    {Type: []string{"string", "number"}, Pattern: `^\+?[0-9.]+([eE][-+]?[0-9]+)?%?$`, Minimum: new(0), Maximum: new(1)},
	reflect.TypeFor[Retries]():  {Type: []string{"string", "integer"}, Pattern: `^([0-9]+|forever)$`, Minimum: new(0)},
}

// An editor must mark no word that the agent reads, and should mark those that are of another type.
func TestSchemaHasTheWordsThatAreRead(t *testing.T) {
	t.Parallel()
	samples := strings.Fields(`0 1 T true FALSE yes banana 30s 1h30m 1.5s .5h -1s 5µs 7d +2w 1d12h 1.5d 5x 4096 256MiB 256M 2Gi 1B 2GB 1.5GiB
		0640 0o640 416 rw-r--r-- 50% 0.5 1e-1 50%% forever never`)
	for of, s := range wordSchemas {
		for _, word := range samples {
			reads, matches := setWord(reflect.New(of).Elem(), word) == nil, regexp.MustCompile(s.Pattern).MatchString(word)
			onlyOutOfRange := matches && strings.Trim(word, "0123456789") == ""
			if reads != matches && !onlyOutOfRange {
				t.Errorf("%s %q: the agent reads it: %t, the schema takes it: %t", of, word, reads, matches)
			}
		}
	}
}

// schemaOf returns what the reader takes for a type: null for any setting, any scalar for a text, and a single word for a list of words.
func (c comments) schemaOf(of reflect.Type) *schema {
	scalar := []string{"string", "number", "boolean", "null"}
	if word, known := wordSchemas[of]; known {
		word.Type = slices.Concat(word.Type, []string{"null"})
		return &word
	}
	switch {
	case isWord(of):
		return &schema{Type: scalar}
	case of == words:
		return &schema{Type: append([]string{"array"}, scalar...), Items: &schema{Type: scalar}}
	case of.Kind() == reflect.Slice:
		return &schema{Type: []string{"array", "null"}, Items: c.schemaOf(of.Elem())}
	}
	object := &schema{Type: []string{"object", "null"}, Properties: map[string]*schema{}, Additional: new(false)}
	if of == reflect.TypeFor[DebounceConfig]() { // also MIN[:MAX]
		duration := strings.Trim(wordSchemas[reflect.TypeFor[Duration]()].Pattern, "^$")
		object.Type = append(object.Type, "string")
		object.Pattern = "^" + duration + "(:" + duration + ")?$"
	}
	c.addProperties(object, of)
	return object
}

func (c comments) addProperties(object *schema, of reflect.Type) {
	for f := range of.Fields() {
		key := f.Tag.Get("yaml")
		if f.Anonymous {
			c.addProperties(object, f.Type)
			continue
		}
		if key == "" || key == "-" {
			continue
		}
		p := c.schemaOf(f.Type)
		comment := strings.Join(c[of.Name()+"."+f.Name], " ")
		p.Description, _, _ = strings.Cut(strings.Join(strings.Fields(comment), " "), " An entry looks like this:")
		if p.Description == "" {
			p.Description = strings.NewReplacer("<", "", ">", "").Replace(f.Tag.Get("flag"))
		}
		text, hasDefault := f.Tag.Lookup("default")
		if hasDefault {
			p.Default = defaultOf(f.Type, text)
		}
		for word := range strings.FieldsSeq(f.Tag.Get("oneof")) {
			p.Enum = append(p.Enum, &word)
		}
		if p.Enum != nil && !hasDefault {
			p.Enum = append(p.Enum, new(""))
		}
		if p.Enum != nil {
			p.Enum = append(p.Enum, nil)
		}
		if f.Tag.Get("required") != "" {
			object.Required = append(object.Required, key)
		}
		object.Properties[key] = p
	}
}

func defaultOf(of reflect.Type, text string) json.RawMessage {
	encoded, _ := json.Marshal(text) // a text
	switch of {
	case reflect.TypeFor[bool](), reflect.TypeFor[int]():
		encoded = []byte(text)
	case words:
		encoded, _ = json.Marshal(usertext.List(text)) // texts
	}
	return encoded
}
