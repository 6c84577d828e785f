// Package usertext reads texts that people and programs wrote: configuration, policies, lists, keys, exports of other stores.
//
// Editors and shells save one text in many forms. A Reader returns all of them as UTF-8 with lines that end in LF, and without
// a byte-order mark, so that no other package has to know these forms. It never looks at what the text says. Values that users
// store are no texts: they must stay byte for byte as they are.
package usertext

import (
	"bufio"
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

	"syncagent/internal/lazyregexp"
)

// ErrTooLong is the error of a text over its limit.
var ErrTooLong = errors.New("larger than the limit")

// NewReader returns the text in r. UTF-16 is recognised by its byte-order mark or, without one, by its first character.
func NewReader(r io.Reader) io.Reader {
	in := bufio.NewReader(r)
	head, _ := in.Peek(2)
	var decoder transform.Transformer = transform.Nop
	switch {
	case len(head) < 2:
	case head[0] == 0 && head[1] != 0:
		decoder = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder()
	case head[0] != 0 && head[1] == 0:
		decoder = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder()
	}
	return transform.NewReader(in, transform.Chain(unicode.BOMOverride(decoder), lineEnds{}))
}

// Clean returns the text that b holds.
func Clean(b []byte) []byte {
	text, _ := io.ReadAll(NewReader(bytes.NewReader(b))) // neither the reader nor the decoders fail
	return text
}

// Read reads a text of at most limit bytes. The error for a longer one wraps ErrTooLong.
func Read(r io.Reader, limit int) ([]byte, error) {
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

// lineEnds replaces CR LF, and a CR by itself, by LF.
type lineEnds struct{ transform.NopResetter }

// Transform implements transform.Transformer.
func (lineEnds) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		i := bytes.IndexByte(src[nSrc:], '\r')
		plain := src[nSrc:]
		if i >= 0 {
			plain = plain[:i]
		}
		n := copy(dst[nDst:], plain)
		nDst, nSrc = nDst+n, nSrc+n
		switch {
		case n < len(plain):
			return nDst, nSrc, transform.ErrShortDst
		case i < 0:
			return nDst, nSrc, nil
		case nSrc+1 == len(src) && !atEOF:
			return nDst, nSrc, transform.ErrShortSrc
		case nSrc+1 < len(src) && src[nSrc+1] == '\n':
			nSrc++ // the LF is copied next
		case nDst == len(dst):
			return nDst, nSrc, transform.ErrShortDst
		default:
			dst[nDst] = '\n'
			nDst, nSrc = nDst+1, nSrc+1
		}
	}
	return nDst, nSrc, nil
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
