package template

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v2"

	"syncagent/internal/text/lazyregexp"
)

// toYAML uses the library of consul-template, to write the same bytes. That library cannot be told how to write a scalar. So where it
// would choose a wrong form it gets a mark, which is replaced afterwards.

// verbatimMark encloses the hexadecimal form of a verbatim text. It is random, so that no value can have it.
var verbatimMark = "x" + rand.Text()

func verbatim(text string) string {
	return verbatimMark + hex.EncodeToString([]byte(text)) + verbatimMark
}

// toYAML returns YAML without the last line end, as consul-template does.
func toYAML(v any) (string, error) { return (&yamlWriter{}).write(v) }

// toYAMLBeforeLineEnd is toYAML where the template supplies that line end. The last text can then be a block, like the others.
func toYAMLBeforeLineEnd(v any) (string, error) { return (&yamlWriter{lineEnds: true}).write(v) }

type yamlWriter struct {
	lineEnds bool   // a line end follows the result
	last     *block // the latest one that was written
}

// block is a text with a line end at its end, which YAML writes as a block of lines.
type block struct {
	text   string
	quoted bool
	last   **block
}

// MarshalYAML implements yaml.Marshaler.
func (b *block) MarshalYAML() (any, error) {
	*b.last = b
	if b.quoted {
		return quotedText(b.text).MarshalYAML()
	}
	return b.text, nil
}

// quotedText is a text that needs double quotes. YAML has all escapes of Go.
type quotedText string

// MarshalYAML implements yaml.Marshaler.
func (q quotedText) MarshalYAML() (any, error) { return verbatim(strconv.Quote(string(q))), nil }

func (w *yamlWriter) write(v any) (string, error) {
	document := w.prepare(v)
	emit := func(to io.Writer) error {
		e := yaml.NewEncoder(to)
		return errors.Join(e.Encode(document), e.Close())
	}
	text, err := encode(emit)
	if err == nil && w.last != nil && w.dependsOnWhatFollows(text) {
		w.last.quoted = true
		text, err = encode(emit)
	}
	parts := strings.Split(strings.TrimSuffix(text, "\n"), verbatimMark)
	for i := 1; i < len(parts); i += 2 {
		plain, _ := hex.DecodeString(parts[i]) // verbatim has encoded it
		parts[i] = string(plain)
	}
	return strings.Join(parts, ""), err
}

// dependsOnWhatFollows reports whether a document ends with a block whose line ends would be lost, or increased by empty lines.
func (w *yamlWriter) dependsOnWhatFollows(document string) bool {
	lines := strings.TrimRight(w.last.text, "\n")
	lastLine := w.last.text[strings.LastIndexByte(lines, '\n')+1:]
	oneLineEnd := lines != "" && len(lines)+1 == len(w.last.text)
	return strings.HasSuffix(document, lastLine) && !(oneLineEnd && w.lineEnds)
}

// prepare returns a copy of a value in which the texts say how they are written.
func (w *yamlWriter) prepare(v any) any {
	switch v := v.(type) {
	case string:
		switch {
		case misread(v):
			return quotedText(v)
		case strings.HasSuffix(v, "\n") && utf8.ValidString(v):
			return &block{text: v, last: &w.last}
		}
	case null:
		return nil
	case map[string]any:
		if m, ok := w.prepareUsual(v); ok {
			return m
		}
	case *Pair:
		return yaml.MapSlice{
			{Key: "path", Value: w.prepare(v.Path)}, {Key: "key", Value: w.prepare(v.Key)},
			{Key: "value", Value: w.prepare(v.Value)}, {Key: "exists", Value: v.Exists},
		}
	}
	switch c := reflect.ValueOf(v); {
	case isList(v):
		list := make([]any, c.Len())
		for i := range list {
			list[i] = w.prepare(c.Index(i).Interface())
		}
		return list
	case c.Kind() == reflect.Map:
		_, hasNumbers := v.(numbered)
		m := make(map[any]any, c.Len())
		for name, element := range c.Seq2() {
			m[yamlName(name.String(), hasNumbers)] = w.prepare(element.Interface())
		}
		return m
	}
	return v
}

// prepareUsual prepares a map whose names need nothing, which the library sorts faster. It returns false for other maps.
func (w *yamlWriter) prepareUsual(m map[string]any) (map[string]any, bool) {
	for name := range m {
		if misread(name) {
			return nil, false
		}
	}
	prepared := make(map[string]any, len(m))
	for name, element := range m {
		prepared[name] = w.prepare(element)
	}
	return prepared, true
}

func yamlName(name string, hasNumbers bool) any {
	if i, ok := plainInt(name); hasNumbers && ok {
		return i
	}
	if misread(name) {
		return quotedText(name)
	}
	return name
}

// otherType matches the numbers and times of YAML 1.1 and 1.2. The library quotes only those that it can read itself.
var otherType = lazyregexp.New(`^([-+]?(0b[01_]+|0o[0-7_]+|0x[\da-fA-F_]+|(\d[\d_]*\.?[\d_]*|\.\d[\d_]*)([eE][-+]?\d+)?)|` +
	`\d{4}-\d\d-\d\d|\d{4}-\d\d?-\d\d?([Tt]|[ \t]+)\d\d?:\d\d:\d\d(\.\d*)?([ \t]*(Z|[-+]\d\d?(:\d\d)?))?)$`)

// misread reports whether some reader of YAML would take a text for something else, as the library writes it.
func misread(text string) bool {
	suspect := text == "=" || text == "<<" || strings.Contains(text, "\u2028") || strings.Contains(text, "\u2029") // line ends only in YAML 1.1
	isAddress := strings.Count(text, ".") > 1
	if text != "" && strings.IndexByte("+-.0123456789", text[0]) >= 0 && !suspect && !isAddress {
		_, notFloat := strconv.ParseFloat(text, 64)
		suspect = notFloat != nil && otherType().MatchString(text)
	}
	if !suspect || !utf8.ValidString(text) { // other bytes become !!binary
		return false
	}
	own, _ := yaml.Marshal(text) // a text always encodes
	return !bytes.HasPrefix(own, []byte(`"`))
}
