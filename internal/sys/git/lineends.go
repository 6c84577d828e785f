package git

import (
	"bytes"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v6/plumbing"
	"github.com/go-git/go-git/v6/plumbing/format/gitignore"
)

var crlf = []byte("\r\n")

// withoutCR returns a text with the line ends that git stores.
func withoutCR(text []byte) []byte { return bytes.ReplaceAll(text, crlf, []byte("\n")) }

// HasLocalCRLF reports whether a tracked file has CRLF line ends that it would not have in another checkout, as with core.autocrlf.
// Line ends that are committed, or that a .gitattributes asks for, are the same everywhere. It follows links.
func (c *Checkouts) HasLocalCRLF(name string) bool {
	in, name := c.Find(name)
	if in == nil {
		return false
	}
	tracked, _ := in.index() // Directory reports the error
	e := tracked.find(name)
	if e == nil {
		return false
	}
	text := readText(filepath.Join(in.top, name))
	if !bytes.Contains(text, crlf) || in.isBlob(e.Hash, text) {
		return false
	}
	attributes := in.attributes(name)
	if attributes["eol"] == "crlf" && attributes["text"] != unset {
		return false
	}
	stored, err := in.object(plumbing.BlobObject, e.Hash)
	if err != nil {
		return in.isBlob(e.Hash, withoutCR(text))
	}
	if bytes.Equal(withoutCR(stored), withoutCR(text)) {
		return bytes.Count(text, crlf) > bytes.Count(stored, crlf)
	}
	return !bytes.Contains(stored, crlf) && in.stripsCR(attributes) // the file is edited, too
}

// readText returns the content of a file, or nothing if git would take it for binary, or it is too large.
func readText(name string) []byte {
	const probeBytes = 8000 // as in git
	f, err := openRegular(name)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // read only

	head, _ := io.ReadAll(io.LimitReader(f, probeBytes)) // the import reports a file that it cannot read
	if bytes.IndexByte(head, 0) >= 0 {
		return nil
	}
	rest, _ := io.ReadAll(io.LimitReader(f, maxObjectBytes))
	if len(head)+len(rest) > maxObjectBytes {
		return nil
	}
	return append(head, rest...)
}

// stripsCR reports whether a commit would turn CRLF into LF in a text file with these attributes.
func (in *Checkout) stripsCR(attributes map[string]string) bool {
	switch {
	case attributes["text"] == unset, attributes["filter"] != "" && attributes["filter"] != unset:
		return false
	case attributes["text"] != "", attributes["eol"] == "lf":
		return true
	}
	return slices.Contains([]string{"true", "yes", "on", "1", "input"}, strings.ToLower(in.setting("autocrlf")))
}

// The values of an attribute that is written as NAME or -NAME. After !NAME, the value is empty.
const (
	set   = "set"
	unset = "unset"
)

// attributes returns what the .gitattributes files say about a file. The attributes of the user and of .git/info do not count, because
// other checkouts lack them. go-git's matcher is of no use here: it lets the first line win over later ones.
func (in *Checkout) attributes(name string) map[string]string {
	found := map[string]string{}
	macros := map[string]map[string]string{"binary": {"text": unset}}
	parts := strings.Split(name, "/")
	for depth := range parts {
		for line := range strings.Lines(in.attributesFile(parts[:depth])) {
			pattern, words := splitAttributes(line)
			macro, isMacro := strings.CutPrefix(pattern, "[attr]")
			switch {
			case isMacro:
				macros[macro] = parseAttributes(words, macros)
			case matchesFile(pattern, parts[depth:]):
				maps.Copy(found, parseAttributes(words, macros))
			}
		}
	}
	return found
}

// attributesFile returns the .gitattributes of a directory. If a sparse checkout lacks the file, git takes it from the index.
func (in *Checkout) attributesFile(dir []string) string {
	name := filepath.Join(filepath.Join(dir...), ".gitattributes")
	text, err := readRegular(filepath.Join(in.top, name))
	tracked, _ := in.index() // without it, there is only the file
	if e := tracked.find(name); err != nil && e != nil {
		text, _ = in.object(plumbing.BlobObject, e.Hash) // like git, go on without it
	}
	return strings.TrimPrefix(string(text), byteOrderMark)
}

// splitAttributes returns the pattern of a line, which may be in quotes, and the words after it. A comment has neither.
func splitAttributes(line string) (pattern string, words []string) {
	words = strings.Fields(line)
	if len(words) == 0 || words[0][0] == '#' {
		return "", nil
	}
	if quoted, found := strings.CutPrefix(strings.TrimSpace(line), `"`); found {
		pattern, rest, _ := strings.Cut(quoted, `"`)
		return pattern, strings.Fields(rest)
	}
	return words[0], words[1:]
}

func parseAttributes(words []string, macros map[string]map[string]string) map[string]string {
	values := map[string]string{}
	for _, word := range words {
		name, value, hasValue := strings.Cut(word, "=")
		switch {
		case hasValue:
			values[name] = value
		case word[0] == '-':
			values[word[1:]] = unset
		case word[0] == '!':
			values[word[1:]] = ""
		default:
			maps.Copy(values, macros[word])
			values[word] = set
		}
	}
	return values
}

// matchesFile reports whether the pattern of an attribute matches a file. Unlike in .gitignore, the name of its directory does not.
func matchesFile(pattern string, name []string) bool {
	if strings.HasSuffix(pattern, "/") {
		return false
	}
	if !strings.Contains(pattern, "/") {
		name = name[len(name)-1:]
	}
	p := gitignore.ParsePattern(pattern, nil)
	anyDepth := strings.Contains(pattern, "**")
	sameDepth := len(name) == 1+strings.Count(strings.TrimPrefix(pattern, "/"), "/")
	return (anyDepth || sameDepth) && p.Match(name, false) == gitignore.Exclude
}
