package convert

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode"
	"unicode/utf8"

	"syncagent/internal/text/lazyregexp"
)

var jsonArray = lazyregexp.New(`^\[\s*(["{\]]|$)`) // and no section of an INI file

func isConsul(s *start) bool { return jsonArray().Match(s.text) }

// readConsul reads the arrays that consul kv export writes: objects with key, flags and base64 value. A key that ends in a slash
// is a folder of Consul's user interface, and has no value.
func readConsul(p *pairs) error {
	return p.documents('[', "the array that consul kv export writes", func(d *json.Decoder) error {
		for d.More() {
			var one struct {
				Key       *exactText `json:"key"`
				Flags     *uint64    `json:"flags"`
				Value     []byte     `json:"value"`
				Namespace string     `json:"namespace"`
				Partition string     `json:"partition"`
			}
			err := d.Decode(&one)
			switch {
			case err != nil && !badValue(err):
				return badJSON(d, err)
			case one.Key == nil:
				return errorf("at byte %d: an element of the array has no key, so it is no export of Consul", d.InputOffset()).
					WithHint("if these are JSON lines in an array: jq -c '.[]' FILE | syncagent import - PREFIX")
			case one.Flags == nil && (err != nil || !isText(one.Value)): // plain values, some of which happen to be base64
				return errorf("at byte %d: an element of the array has no flags, and its value is no text in base64, so it is no export of Consul", d.InputOffset()).
					WithHint(`if its values are plain texts: jq -c '.[] | {op: "put", path: .key, value: (.value | tostring)}' FILE | syncagent import - PREFIX` +
						"\n" + `if they are base64: jq -c '.[] | {op: "put", path: .key, value_base64: (.value // "")}' FILE | syncagent import - PREFIX`)
			case err != nil:
				return badJSON(d, err)
			case strings.HasSuffix(string(*one.Key), "/") && len(one.Value) == 0:
				continue
			}
			of := "Consul"
			if one.Namespace+one.Partition != "" {
				of = "the namespace " + strings.TrimPrefix(one.Partition+"/"+one.Namespace, "/")
			}
			if err := p.add(string(*one.Key), of, one.Value); err != nil {
				return err
			}
		}
		return nil
	})
}

// exactText is the key of an element, which must not get U+FFFD in place of an escape.
type exactText string

// UnmarshalJSON implements json.Unmarshaler.
func (t *exactText) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, (*string)(t)) != nil { // the decoder would not name the field
		return errorf(`"key": want a string`)
	}
	return checkUnicode(text)
}

// isText reports whether a value is readable text.
func isText(value []byte) bool {
	return utf8.Valid(value) && !bytes.ContainsFunc(value, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
}
