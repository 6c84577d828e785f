package config

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"syncagent/configs/usertext"
)

// schema is the part of JSON Schema that the configuration needs.
type schema struct {
	Draft       string             `json:"$schema,omitempty"`
	Title       string             `json:"title,omitempty"`
	Description string             `json:"description,omitempty"`
	Type        []string           `json:"type"`
	Enum        []*string          `json:"enum,omitempty"`
	Pattern     string             `json:"pattern,omitempty"`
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

// schemaOf returns what the reader takes for a type: null for any setting, any scalar for a text, and a single word for a list of words.
func (c comments) schemaOf(of reflect.Type) *schema {
	scalar := []string{"string", "number", "boolean", "null"}
	switch {
	case of == reflect.TypeFor[bool]():
		return &schema{Type: []string{"boolean", "string", "integer", "null"}, Pattern: "^([01tTfF]|true|True|TRUE|false|False|FALSE)$"}
	case of == reflect.TypeFor[int]():
		return &schema{Type: []string{"integer", "string", "null"}, Pattern: "^[-+]?[0-9]+$"}
	case of == reflect.TypeFor[string]():
		return &schema{Type: scalar}
	case isWord(of): // a duration, a size or the like
		return &schema{Type: []string{"string", "number", "null"}}
	case of == words:
		return &schema{Type: append([]string{"array"}, scalar...), Items: &schema{Type: scalar}}
	case of.Kind() == reflect.Slice:
		return &schema{Type: []string{"array", "null"}, Items: c.schemaOf(of.Elem())}
	}
	object := &schema{Type: []string{"object", "null"}, Properties: map[string]*schema{}, Additional: new(false)}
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
		for _, word := range strings.Fields(f.Tag.Get("oneof")) {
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
