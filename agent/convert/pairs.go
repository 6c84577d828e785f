package convert

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"syncagent/internal/text/usertext"
)

// maxPair bounds the text of a single value. Consul takes values up to 512 KiB, etcd up to 1.5 MiB.
const maxPair = 16 << 20

// pairs are the names and values of an input that is read as a whole.
type pairs struct {
	in       *bufio.Reader
	list     []pair
	places   map[string]int    // of each name in the list
	left     int               // bytes until the next value has to end, or a decoder would keep all of a huge one
	secret   bool              // what comes now is for its owner only
	replaced bool              // text has put a replacement into the input
	warnings map[string]string // by name
	expiries map[string]string // by name, as an export has recorded them
}

type pair struct {
	name, of string // of what it is a value; for errors
	value    []byte
	secret   bool
}

// whole returns the reader of a format whose values are passed on when the input has ended.
func whole(read func(*pairs) error) func(*bufio.Reader, func(*Value) error) error {
	return func(in *bufio.Reader, fn func(*Value) error) error {
		defer limitHeap()()
		p := &pairs{in: in, places: map[string]int{}, left: maxPair}
		if err := read(p); err != nil {
			return err
		}
		p.places = nil // the import needs memory, too
		for at, one := range p.list {
			p.list[at] = pair{}
			v := &Value{Name: one.name, Content: bytes.NewReader(one.value), Secret: one.secret, Warning: p.warnings[one.name]}
			v.setExpiry(p.expiries[one.name])
			if err := fn(v); err != nil {
				return err
			}
		}
		return nil
	}
}

// add takes a value. One name with two contents is an error: one of them would be lost.
func (p *pairs) add(name, of string, value []byte) error {
	name = strings.TrimPrefix(name, "/")
	if p.replaced && (bytes.Contains([]byte(name), replacement) || bytes.Contains(value, replacement)) {
		return errorf("%s: %v", name, usertext.ErrNotText)
	}
	if i, twice := p.places[name]; twice {
		p.list[i].secret = p.list[i].secret || p.secret
		if bytes.Equal(p.list[i].value, value) {
			return nil
		}
		return errorf("it has two values for %s: of %s and of %s", name, p.list[i].of, of).
			WithHint("export them one after the other, and import each below a prefix of its own")
	}
	if err := checkMemory(); err != nil {
		return err
	}
	p.places[name] = len(p.list)
	p.list = append(p.list, pair{name, of, value, p.secret})
	p.left = maxPair
	return nil
}

// addAll takes the values of a file or object, in the order of their names.
func (p *pairs) addAll(below, of string, values map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if encrypted(values[name]) {
			return errorf("the value of %s is encrypted", below+name).WithHint("%s", decrypt(values[name]))
		}
		if err := p.add(below+name, of, []byte(values[name])); err != nil {
			return err
		}
	}
	return nil
}

const ansibleVault = "$ANSIBLE_VAULT;"

// encrypted reports whether a value is still as SOPS or Ansible Vault keep it in a file.
func encrypted(value string) bool {
	return strings.HasPrefix(value, "ENC[AES256_GCM,") || strings.HasPrefix(value, ansibleVault)
}

func decrypt(value string) string {
	if strings.HasPrefix(value, ansibleVault) {
		return "decrypt it first: ansible-vault decrypt, or write the value by itself with `syncagent put PATH - --mode 0600`"
	}
	return decryptSOPS
}

// Read is for decoders of values that are not too large.
func (p *pairs) Read(b []byte) (int, error) {
	if p.left <= 0 {
		return 0, errorf("a value of more than %d MiB", maxPair>>20).WithHint("write it by itself: syncagent put PATH @FILE")
	}
	n, err := p.in.Read(b)
	p.left -= n
	return n, err
}

// replacement stands for bytes that are not text. A comment may have them, and add refuses a name or value that does.
var replacement = []byte("\uFFFD")

// text reads the formats that are small files.
func (p *pairs) text() ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(p.in, maxPair+1))
	switch {
	case err != nil:
		return nil, errorf("%v", err)
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errEmpty
	case len(text) > maxPair:
		return nil, errorf("it has more than %d MiB", maxPair>>20).WithHint("export and import one part after the other")
	}
	text = usertext.Clean(text)
	p.replaced = !usertext.Valid(text)
	if p.replaced { // the parsers of YAML refuse such bytes even in a comment
		text = bytes.ReplaceAll(bytes.ToValidUTF8(text, replacement), []byte{0}, replacement)
	}
	return text, nil
}

// documents reads one or more JSON documents that begin with the same bracket.
func (p *pairs) documents(begin json.Delim, want string, one func(*json.Decoder) error) error {
	d := json.NewDecoder(transform.NewReader(p, encoding.UTF8Validator))
	for n := 0; ; n++ {
		t, err := d.Token()
		if errors.Is(err, io.EOF) && n > 0 {
			return nil
		}
		if err != nil || t != begin {
			return errorf("at byte %d: want %s", d.InputOffset(), want)
		}
		if err := one(d); err != nil {
			return err
		}
		if _, err := d.Token(); err != nil { // the closing bracket
			return badJSON(d, err)
		}
	}
}

// badJSON describes an error of a decoder without quoting the input.
func badJSON(d *json.Decoder, err error) error {
	_, syntax := errors.AsType[*json.SyntaxError](err)
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF),
		syntax && err.Error() == "unexpected end of JSON input": // between two elements, only the text tells it from other faults
		return errorf("it is cut off")
	case errors.Is(err, encoding.ErrInvalidUTF8):
		return errNotUTF8
	case syntax:
		return errorf("not JSON, after byte %d", d.InputOffset())
	case badValue(err):
		if _, coding := errors.AsType[base64.CorruptInputError](err); coding {
			return errorf("at byte %d: a value is not base64", d.InputOffset())
		}
		return errorf("at byte %d: %s", d.InputOffset(), explainJSON(err))
	}
	if errors.Is(err, ErrInput) {
		return err
	}
	return errorf("%v", err)
}

// badValue reports whether only one value has the wrong type, so that the rest of the input can be read.
func badValue(err error) bool {
	_, kind := errors.AsType[*json.UnmarshalTypeError](err)
	_, coding := errors.AsType[base64.CorruptInputError](err)
	return kind || coding
}
