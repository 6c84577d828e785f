package convert

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"syncagent/agent/api"
	"syncagent/internal/text/lazyregexp"
)

// maxObject bounds the text of one object, which is held in memory. A value of 64 MiB, the most that agents accept by default, has 86 MiB
// in base64.
const maxObject = 128 << 20

func isLines(s *start) bool { return s.has("op", "value", "value_base64") } // a long value may come before the rest

// readLines reads the JSON objects that export writes, one a line, or spread over several lines by another program.
func readLines(in *bufio.Reader, fn func(*Value) error) error {
	for o := (object{line: 1}); ; {
		err := o.read(in)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = o.pass(fn)
		}
		if errors.Is(err, ErrInput) {
			return at(fmt.Sprintf("line %d", o.line), err)
		}
		if err != nil {
			return err
		}
		o.line += o.breaks
	}
}

// object is the JSON object that is being read.
type object struct {
	text   []byte      // without
	large  []io.Reader // the beginning of its value, if that is long
	line   int         // where it begins
	breaks int         // lines that end in it
}

// read reads up to the bracket that closes the next object.
func (o *object) read(in *bufio.Reader) error {
	o.text, o.large, o.breaks = o.text[:0], nil, 0
	for size, depth, value, quoted, escaped := 0, 0, 0, false, false; ; {
		some, err := in.ReadSlice('}')
		if len(o.text) == 0 {
			rest := bytes.TrimLeft(some, " \t\r\n")
			o.line += bytes.Count(some[:len(some)-len(rest)], []byte("\n"))
			some = rest
		}
		for n, c := range some {
			switch {
			case escaped:
				escaped = false
			case c == '"':
				quoted = !quoted
				value = len(o.text) + n + 1
			case quoted:
				escaped = c == '\\'
			case c == '{':
				depth++
			case c == '}':
				depth--
			case c == '\n':
				o.breaks++
			}
		}
		o.text = append(o.text, some...)
		size += len(some)
		switch {
		case errors.Is(err, io.EOF) && len(o.text) > 0: // pass says that it is cut off
			return nil
		case errors.Is(err, io.EOF):
			return err
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return explainJSON(err)
		case err == nil && depth <= 0 && !quoted:
			return nil
		case size > maxObject:
			return errorf("it has more than %d MiB", maxObject>>20).WithHint("export to a tar file instead, or write the value by itself: syncagent put PATH @FILE")
		case quoted:
			o.cut(value)
		}
	}
}

// cut decodes what has come of a long value in base64, so that its text need not be in memory as a whole.
func (o *object) cut(begin int) {
	const enough = 1 << 20
	n := (len(o.text) - begin) &^ 3
	if n < enough || !base64Key().Match(o.text[max(0, begin-64):begin]) || bytes.ContainsAny(o.text[begin:], "\\\r\n=") {
		return
	}
	piece := make([]byte, base64.StdEncoding.DecodedLen(n))
	if _, err := base64.StdEncoding.Decode(piece, o.text[begin:begin+n]); err != nil {
		return // ParseChange says so
	}
	o.large = append(o.large, bytes.NewReader(piece))
	o.text = append(o.text[:begin], o.text[begin+n:]...)
}

var base64Key = lazyregexp.New(`"value_base64"\s*:\s*"$`)

// pass passes the value of the object on.
func (o *object) pass(fn func(*Value) error) error {
	c, err := ParseChange(o.text)
	if err != nil {
		return err
	}
	if c.Op != "put" || c.TTL != nil || c.IfVersion != nil || c.IfAbsent || (c.Value == nil) == (c.ValueBase64 == nil) {
		return errorf("only puts as export writes them can be imported")
	}
	v := &Value{Name: c.Path, Content: bytes.NewReader(c.ValueBase64)}
	if c.Value != nil {
		v.Content = strings.NewReader(*c.Value)
	} else if len(o.large) > 0 {
		v.Content = io.MultiReader(append(o.large, v.Content)...)
	}
	v.Recorded = c.Mode != nil
	if v.Recorded && *c.Mode != "" {
		mode, err := api.ParseMode(*c.Mode)
		if err == nil && mode == 0 {
			err = errors.New("want permission bits from 0001 to 0777")
		}
		if err != nil {
			return errorf("mode: %v", err)
		}
		v.Mode = new(uint32(mode))
	}
	if c.Expires != nil {
		if _, err := ParseExpiry(*c.Expires); err != nil {
			return err
		}
		v.setExpiry(*c.Expires)
	}
	return fn(v)
}
