package template

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/placeholder"
)

// This file handles words in braces in a key. Only {self} is filled in. Any other word, such as {hostname}, would give a default or an empty
// list on every host, so it is an error unless something shows that it is meant as it is.

// filledKey returns a key with the name of this host, and without the backslashes of literal words. A key that a list has returned is data,
// and stays as it is.
func (r *run) filledKey(key string) (string, error) {
	if err := r.checkWords(key); err != nil {
		return "", err
	}
	return r.fill(key)
}

// fill is filledKey without the check.
func (r *run) fill(key string) (string, error) {
	if r.isLiteral(key) {
		return key, nil
	}
	return r.withSelf(placeholder.Unescape(key, selfpath.Word))
}

// isLiteral reports whether a key has no word, or is known to name values as it is.
func (r *run) isLiteral(key string) bool {
	if !strings.Contains(key, "{") && !strings.Contains(r.root, "{") {
		return true
	}
	literal, invalid := pathBelow(r.root, key)
	if !r.used.versions[literal].IsZero() {
		return true
	}
	return invalid == nil && selfpath.In(key) && r.t.literalSelf != nil && r.t.literalSelf(literal)
}

// withSelf puts the name of this host in place of {self}.
func (r *run) withSelf(text string) (string, error) {
	if !selfpath.In(text) {
		return text, nil
	}
	name, err := r.self()
	if err == nil && !selfpath.IsName(name) {
		err = errors.New("the policy has no name for this host")
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", selfpath.Word, err)
	}
	return selfpath.Expand(text, name), nil
}

// checkKeysFor is checkWords for those of Template.Keys that may be meant to show values at or below a path. The others do no harm.
func (r *run) checkKeysFor(path string) error {
	if r.sees(path) {
		return nil
	}
	for _, key := range r.t.Keys {
		fixed, _, hasWord := strings.Cut(record.Join(r.root, strings.Trim(key, "/")), "{")
		above := cmp.Or(fixed[:strings.LastIndexByte(fixed, '/')], "/")
		if !hasWord || !record.Overlap(above, path) {
			continue
		}
		if err := r.checkWords(key); err != nil {
			return fmt.Errorf("keys: %w", err)
		}
	}
	return nil
}

// checkWords returns an error for the first word in the path of a key that the author of the template expects to be filled in.
func (r *run) checkWords(key string) error {
	if r.isLiteral(key) {
		return nil
	}
	segments := strings.Split(record.Join(r.root, strings.Trim(key, "/")), "/")
	for i, segment := range segments {
		word := placeholder.Unknown(segment, selfpath.Word)
		if word == "" || r.literalWords[word] {
			continue
		}
		prefix, err := r.withSelf(strings.Join(segments[:i+1], "/"))
		if err != nil {
			return err
		}
		if r.isAuthors(word) && !r.hasLiterally(prefix, segment) {
			return r.wordError(word)
		}
		r.literalWords[word] = true
	}
	return nil
}

// isAuthors reports whether a word stands in the template or its settings without a backslash, and in no path or value that was read.
func (r *run) isAuthors(word string) bool {
	written := strings.Join(append([]string{r.t.Text, r.root}, r.t.Keys...), "\n")
	inData := func(read readText) bool {
		return strings.Contains(read.path, word) || strings.Contains(read.text, word)
	}
	return strings.Contains(written, word) && !strings.Contains(written, `\`+word) && !slices.ContainsFunc(r.texts, inData)
}

// hasLiterally reports whether the last text has used the last segment of a prefix, or the store has a value at or below the prefix.
// Written is that segment before {self} was filled in, as 0.10.0 has used it.
func (r *run) hasLiterally(prefix, written string) bool {
	filled := prefix[strings.LastIndexByte(prefix, '/'):]
	if r.t.inForce != nil && (r.t.inForce(filled) || r.t.inForce("/"+written)) {
		return true
	}
	return errors.Is(r.from.List(prefix, false, func(Value) error { return errFound }), errFound)
}

func (r *run) wordError(word string) error {
	switch {
	case strings.Contains(r.root, word):
		return fmt.Errorf("unknown placeholder %s in the prefix, which has no value: only %s is filled in", word, selfpath.Word)
	case selfpath.In(word):
		return fmt.Errorf("unknown placeholder %s in a key: write %s", word, selfpath.Word)
	}
	return fmt.Errorf("unknown placeholder %s in a key: only %s is filled in; for this very text, write \\%[1]s, in backquotes", word, selfpath.Word)
}

// hasUsed reports whether the last text depends on a path that has this part. A file that is in force keeps following the store.
func (s *Source) hasUsed(part string) bool {
	for path := range s.remembered() {
		if strings.Contains(path, part) {
			return true
		}
	}
	return false
}
