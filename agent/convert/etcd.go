package convert

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/usertext"
)

var (
	errPart     = errorf("it is incomplete: etcdctl get was used with --limit").WithHint("run it without --limit")
	errKeysOnly = errorf("none of the keys has a value").WithHint("run etcdctl without --keys-only; to write an empty value, use `syncagent put PATH ''`")
)

func isEtcd(s *start) bool {
	return s.has("kvs", "header") || string(s.keys["more"]) == "true" || isFields(s.text)
}

// readEtcd reads what etcdctl get writes with -w json or -w fields.
func readEtcd(p *pairs) error {
	head, _ := p.in.Peek(shortLine)
	if isFields(head) {
		return p.fields()
	}
	return p.documents('{', "the object that etcdctl get -w json writes", p.response)
}

// response reads the response to a range request: an object whose kvs have base64 keys and values. One without kvs found no keys.
func (p *pairs) response(d *json.Decoder) error {
	keys := map[string]json.RawMessage{}
	got := 0
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return badJSON(d, err)
		}
		value := json.RawMessage("[]")
		if key == "kvs" {
			got, err = p.kvs(d)
		} else if bad := d.Decode(&value); bad != nil {
			err = badJSON(d, bad)
		}
		if err != nil {
			return err
		}
		keys[key.(string)] = value // a key of an object is always a string
	}
	if string(keys["more"]) == "true" {
		return errPart
	}
	if keys["kvs"] == nil && keys["header"] == nil {
		return errorf("it is no response of etcd").WithHint("import it without --format to see what it is")
	}
	return checkCount(got, strings.Trim(string(keys["count"]), `"`)) // the gateway quotes numbers
}

// checkCount returns an error if etcd found more keys than it sent.
func checkCount(got int, count string) error {
	if n, err := strconv.Atoi(count); err == nil && n > got {
		return errPart
	}
	return nil
}

func (p *pairs) kvs(d *json.Decoder) (got int, err error) {
	if t, err := d.Token(); err != nil || t != json.Delim('[') {
		return 0, errorf("kvs is no array")
	}
	valued := false // an empty value is left out, as are all values with --keys-only
	for ; d.More(); got++ {
		var one struct {
			Key   []byte `json:"key"`
			Value []byte `json:"value"`
		}
		if err := d.Decode(&one); err != nil {
			return 0, badJSON(d, err)
		}
		valued = valued || one.Value != nil
		if err := p.add(string(one.Key), "the key "+string(one.Key), one.Value); err != nil {
			return 0, err
		}
	}
	if _, err := d.Token(); err != nil {
		return 0, badJSON(d, err)
	}
	if got > 0 && !valued {
		return 0, errKeysOnly
	}
	return got, nil
}

// field is a line of etcdctl get -w fields.
var field = lazyregexp.New(`^"([A-Za-z]+)" : (.*?)\s*$`)

// isFields reports whether a text begins as etcdctl writes it with -w fields.
func isFields(head []byte) bool {
	line, _, _ := bytes.Cut(head, []byte("\n"))
	return field().Match(line)
}

// fields reads what etcdctl get -w fields writes: a line for each field, with keys and values as strings of Go.
func (p *pairs) fields() error {
	lines := bufio.NewScanner(p)
	lines.Buffer(nil, 2*maxPair)
	lines.Split(ScanLines)
	key, got, valued, ended := "", 0, false, false // Count is the last field of a response
	for n := 1; lines.Scan(); n++ {
		if !usertext.Valid(lines.Bytes()) { // Unquote would replace the bytes
			return at(fmt.Sprint("line ", n), errNotUTF8)
		}
		f := field().FindStringSubmatch(lines.Text())
		if f == nil && strings.TrimSpace(lines.Text()) != "" {
			return errorf("line %d: want a field as etcdctl get -w fields writes it", n)
		}
		if f == nil {
			continue
		}
		ended = f[1] == "Count"
		text, err := f[2], error(nil)
		if f[1] == "Key" || f[1] == "Value" {
			text, err = strconv.Unquote(f[2])
		}
		switch {
		case err != nil:
			return errorf("line %d: a string that does not end", n)
		case f[1] == "Key":
			key = text
		case f[1] == "Value":
			got++
			valued = valued || text != ""
			err = p.add(key, "the key "+key, []byte(text))
		case f[1] == "More" && text == "true":
			err = errPart
		case f[1] == "Count":
			err = checkCount(got, text)
			got = 0
		}
		if err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return at("etcd", err)
	}
	if !ended {
		return errorf("it is cut off")
	}
	if len(p.list) > 0 && !valued {
		return errKeysOnly
	}
	return nil
}
