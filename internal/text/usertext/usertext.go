// Package usertext reads texts that people and programs wrote: configuration, policies, lists, keys, exports of other stores.
//
// Editors and shells save one text in many forms. This package returns all of them as UTF-8 without a byte order mark. Only that mark
// selects an encoding; nothing is guessed. Values that users store are not texts: they must stay byte for byte as they are.
package usertext

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"syncagent/internal/text/lazyregexp"
)

// ErrTooLong is the error of a text over its limit.
var ErrTooLong = errors.New("larger than the limit")

// ErrNotText is the error of a text in an encoding that no byte order mark names, such as Latin-1.
var ErrNotText = errors.New("not valid text; save it as UTF-8")

// NewReader decodes a stream by its byte order mark. It leaves line ends as they are, and the caller has to Check what it reads.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, decoder())
}

func decoder() transform.Transformer { return unicode.BOMOverride(transform.Nop) }

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Clean decodes b by its byte order mark, and ends all lines in LF.
func Clean(b []byte) []byte {
	text, _, _ := transform.Bytes(decoder(), b) // the decoder does not fail
	if bytes.IndexByte(text, '\r') < 0 {
		return text
	}
	return []byte(lineEnds.Replace(string(text)))
}

// Valid reports whether decoded bytes are text. NUL is not: it fills UTF-16 that has no byte order mark.
func Valid(text []byte) bool { return utf8.Valid(text) && bytes.IndexByte(text, 0) < 0 }

// Check returns an error that wraps ErrNotText and names the first line that is not Valid.
func Check(text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		number++
		if !Valid(line) {
			return fmt.Errorf("line %d: %w", number, ErrNotText)
		}
	}
	return nil
}

// Read reads, cleans and checks a text of at most limit bytes. The error for a longer one wraps ErrTooLong.
func Read(r io.Reader, limit int) ([]byte, error) {
	text, err := ReadUnchecked(r, limit)
	if err != nil {
		return nil, err
	}
	if err := Check(text); err != nil {
		return nil, err
	}
	return text, nil
}

// ReadUnchecked is Read for a format with comments, which may have any bytes. Its parser has to check the rest.
func ReadUnchecked(r io.Reader, limit int) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(b) > limit {
		return nil, fmt.Errorf("%w of %d bytes", ErrTooLong, limit)
	}
	return Clean(b), nil
}

// ReadFile reads a file as Read does.
func ReadFile(name string, limit int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	return Read(f, limit)
}

// Invisible returns the first character of a word that looks like a space or like nothing and is neither, such as the no-break
// space of web pages and word processors. Somebody who types the word will not type that.
func Invisible(word string) (r rune, found bool) {
	for _, r := range word {
		switch {
		case r < utf8.RuneSelf:
		case r == '\u00a0', r == '\u00ad', r == '\u1680', r >= '\u2000' && r <= '\u200f', r == '\u202f', r == '\u205f',
			r >= '\u2060' && r <= '\u2064', r == '\u3000', r == '\ufeff':
			return r, true
		}
	}
	return 0, false
}

// Typeset returns the first character of a word without quotation marks if a word processor or web page put it in the place of a
// quotation mark or space, or the last one. Such a character becomes a part of the word, which nobody means.
func Typeset(word string) (r rune, found bool) {
	word = strings.TrimLeft(word, "-\u2013\u2014") // what looks like an item of a list
	first, _ := utf8.DecodeRuneInString(word)
	last, _ := utf8.DecodeLastRuneInString(word)
	for _, r := range []rune{first, last} {
		if _, hidden := Invisible(string(r)); hidden || strings.ContainsRune("\u2018\u2019\u201a\u201b\u201c\u201d\u201e\u201f\u00ab\u00bb", r) {
			return r, true
		}
	}
	return 0, false
}

// shellVariable is what a shell replaces in the name of a file.
var shellVariable = lazyregexp.New(`\$[A-Za-z_{(][^/]*`)

// CheckFile returns an error for the name of a file that has what only a shell takes away or replaces: a ~, a variable, quotation
// marks or a comment. Settings, env files of services and quoted arguments pass no shell. A relative name starts at dir. What exists
// under this very name is meant.
func CheckFile(dir, name string) error {
	name = strings.TrimPrefix(name, strings.TrimSuffix(dir, "/")+"/")
	end, why := 0, "" // where the last odd part ends
	if strings.HasPrefix(name, "~") {
		end, why = len(strings.SplitN(name, "/", 2)[0]), "write the whole path: ~ and variables are not replaced"
	}
	for _, at := range shellVariable().FindAllStringIndex(name, -1) {
		end, why = at[1], "write the whole path: ~ and variables are not replaced"
	}
	if n := len(name); n > 1 && name[0] == name[n-1] && strings.ContainsRune(`"'`, rune(name[0])) {
		end, why = n, "the quotation marks would belong to the name: leave them out"
	}
	if before, comment, found := strings.Cut(name, " #"); found {
		end, why = len(before)+len(" #")+len(strings.SplitN(comment, "/", 2)[0]), "what follows # would belong to the name: put the comment on a line of its own"
	}
	if end == 0 {
		return nil
	}
	whole := name[:end]
	if !filepath.IsAbs(whole) {
		whole = filepath.Join(dir, whole)
	}
	if _, err := os.Lstat(whole); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.New(why)
}

// wildcardDomain is the name of a certificate for all hosts of a domain. Many programs name its directory so.
var wildcardDomain = lazyregexp.New(`(^|/)\*\.([\pL\pN_-]+\.)+[\pL\pN-]{2,}(/|$)`)

// Pattern reports whether a path has a wildcard, as shells and other programs know it, and returns the directory above that.
// Paths here are names, and cover everything below them.
func Pattern(path string) (above string, found bool) {
	if !strings.ContainsAny(path, "*?") { // most commands then compile no expression
		return "", false
	}
	plain := wildcardDomain().ReplaceAllStringFunc(path, func(name string) string { return strings.Replace(name, "*", "_", 1) })
	i := strings.IndexAny(plain, "*?")
	if i < 0 {
		return "", false
	}
	above = path[:max(strings.LastIndexByte(path[:i], '/'), 0)]
	return cmp.Or(above, "/"), true
}

// CheckPath returns an error for a path that somebody typed and that will match nothing: one with a wildcard, or with a space
// that is none.
func CheckPath(path string) error {
	if above, found := Pattern(path); found {
		return fmt.Errorf("%q: paths have no patterns; write %s, which covers everything below it", path, above)
	}
	if r, found := Invisible(path); found {
		return fmt.Errorf("%q has the character %U, which looks like a space or like nothing", path, r)
	}
	return nil
}
