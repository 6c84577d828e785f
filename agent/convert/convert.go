// Package convert reads the values in archives, in exports of syncagent and of other stores, and in files of names and values.
//
// Each format is a function in a file of its own and an entry of formats, from which the help and the detection follow.
//
//   - An export of another store is read to its end before the first value is passed on: a part of one changes nothing.
//   - Archives and JSON lines are passed on while they are read, whatever their size. Of JSON lines, one object is in memory.
//   - Input that is not recognised is an error. Taken for an empty one, it would let --delete delete everything.
//   - Errors name the place and the name of a value, never its content.
package convert

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/filemode"
	"syncagent/internal/text/usertext"
)

// Value is one value of an input.
type Value struct {
	Name    string    // its path in the input, with or without a slash before it
	Content io.Reader // to be read before the next value comes
	Link    string    // set: the content is that of an earlier value with this name
	LeftOut error     // set: why this cannot be a value; there is no content
	Remark  Remark    // set: it holds nothing that anybody misses; there is no content
	Warning string    // set: why the content may not be what was meant
	Expires time.Time // zero: never

	// OnlyListed says that Expires comes from a list, and that the file does not confirm it. The list may be that of an earlier export
	// into the same directory, and the value may have become permanent since.
	OnlyListed bool

	Mode    *uint32     // permission bits that were chosen for the value
	Chosen  bool        // the user has given Mode, so nothing else counts
	File    fs.FileMode // those of a file, which its umask may have chosen
	FromGit bool        // File comes from git, which records only whether a file is executable
	Secret  bool        // the input marks it as a secret
	Shelter Shelter
	OnDisk  string // the name of the file that has the value, or the list of values; empty: a pipe, or a member of an archive

	Exported  bool // `syncagent export` is known to have written the file, so it is meant as it is
	Encrypted bool // the file has the ciphertext of git-crypt

	// These are for the values of a file that is converted, such as an env file.
	Recorded    bool            // the input records the mode of the value, or that it has none, so the mode of the file says nothing
	FromPrivate filemode.Closed // who cannot read the file; 0: it is public
	Hidden      bool            // the file lies in a private directory, so a diff does not show the value
}

// IsPlace reports whether v is no file, but says where the input differs from what it stands for. Its name may be that of a directory,
// so the patterns need not select it.
func (v *Value) IsPlace() bool {
	return slices.ContainsFunc([]error{ErrEmptyDir, ErrSubmodule, ErrSparse, ErrIgnored}, func(why error) bool { return errors.Is(v.LeftOut, why) })
}

// format is one that Read knows.
type format struct {
	name   string // of --format
	binary bool
	whole  bool              // see Stream.Whole
	hasEnd func(*start) bool // see Stream.HasEnd
	is     func(*start) bool // reports whether an input begins like this; nil: the format has to be named
	read   func(*bufio.Reader, func(*Value) error) error
}

// formats are tried in this order.
func formats() []format {
	return []format{
		{"tar", true, false, always, isTar, readTar},
		{"json", false, false, never, isLines, readLines},
		{"consul", false, true, always, isConsul, whole(readConsul)},
		{"etcd", false, true, always, isEtcd, whole(readEtcd)},
		{"kubernetes", false, true, inBraces, isKubernetes, whole(readKubernetes)},
		{"vault", false, true, always, isVault, whole(readVault)},
		{"env", false, true, never, nil, whole(readEnv)},
		{"yaml", false, true, inBraces, nil, whole(readYAML)},
	}
}

func always(*start) bool { return true }
func never(*start) bool  { return false }

// inBraces reports whether a text that may be YAML is an object that needs its closing brace, as in JSON.
func inBraces(s *start) bool { return bytes.HasPrefix(s.text, []byte("{")) }

// Names returns the names of the formats.
func Names() (names []string) {
	for _, f := range formats() {
		names = append(names, f.name)
	}
	return names
}

// shortLine has room for a JSON line with a value of up to 256 KiB, and for what tells a format.
const shortLine = 512 << 10

// Stream is an input whose format is known.
type Stream struct {
	HasEnd bool // the format marks its end, so Read fails if the input is cut off
	Whole  bool // Read passes no value on until it has checked all of them

	// Expiries are those that an archive lists. A list may come after its files, so all runs over one input should share them.
	Expiries ExpiryLists

	in     *bufio.Reader
	read   func(*bufio.Reader, func(*Value) error) error
	hasNUL bool // it should be text, and its beginning has NUL bytes

	isArchive bool
}

// Open reads the beginning of an input, which may be compressed. Without a name it recognises the format.
func Open(r io.Reader, name string) (*Stream, error) {
	in := unpack(bufio.NewReaderSize(r, shortLine))
	head, broken := in.Peek(shortLine)
	if bad := foreign(head); bad != nil {
		return nil, bad
	}
	s := newStart(head)
	for _, f := range formats() {
		if f.name != name && (name != "" || f.is == nil || !f.is(s)) {
			continue
		}
		stream := &Stream{HasEnd: f.hasEnd(s), Whole: f.whole, Expiries: ExpiryLists{}, in: in, read: f.read, isArchive: f.binary}
		if !f.binary {
			stream.in = bufio.NewReaderSize(usertext.NewReader(in), shortLine)
			stream.hasNUL = bytes.IndexByte(s.text, 0) >= 0
		}
		return stream, nil
	}
	if len(s.text) == 0 && broken != nil && !errors.Is(broken, io.EOF) {
		return nil, errorf("%v", broken)
	}
	return nil, unknown(s)
}

// Read calls fn for each value. It can be called once.
func (s *Stream) Read(fn func(*Value) error) error {
	if s.isArchive {
		fn = s.Expiries.inArchive(fn)
	}
	err := s.read(s.in, fn)
	if s.Whole && s.hasNUL && errors.Is(err, ErrInput) { // a parser blames the syntax for UTF-16 without a byte order mark
		return errNotUTF8
	}
	return err
}

// start is what an input begins with.
type start struct {
	raw  []byte
	text []byte                     // the same as text, without space at the ends
	cut  bool                       // there is more of it, and long values may come before what tells the format
	keys map[string]json.RawMessage // of the JSON object that it begins with, up to where it is cut off
}

func newStart(raw []byte) *start {
	s := &start{raw: raw, text: bytes.TrimSpace(usertext.Clean(raw)), cut: len(raw) == shortLine, keys: map[string]json.RawMessage{}}
	d := json.NewDecoder(bytes.NewReader(s.text))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return s
	}
	for d.More() {
		t, err := d.Token()
		key, ok := t.(string)
		if err != nil || !ok {
			break
		}
		value := json.RawMessage{}
		err = d.Decode(&value)
		s.keys[key] = value
		if err != nil {
			break
		}
	}
	return s
}

// has reports whether the input begins with a JSON object that has one of these keys.
func (s *start) has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return s.keys[key] != nil })
}

// ErrInput is what every error about the content of an input is, by errors.Is. FILE, PREFIX, PATH and FORMAT in its hint stand for what the user
// named.
var ErrInput error = &api.Error{Code: codeInput}

const codeInput api.Code = "bad_import"

func errorf(format string, args ...any) *api.Error { return api.Errorf(codeInput, format, args...) }

// at adds the place in the input to an error.
func at(place string, err error) *api.Error {
	bad := errorf("%s: %v", place, err)
	if errors.Is(err, ErrInput) {
		bad.Hint = api.ErrorOf(err).Hint
	}
	return bad
}

// Remark says what an import leaves out without an error. Its words follow a number.
type Remark struct{ One, Many string }

// IsSet reports whether there is a remark.
func (r Remark) IsSet() bool { return r != Remark{} }
