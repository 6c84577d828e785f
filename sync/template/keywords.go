package template

import (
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
	if !strings.Contains(key, "{") && !strings.Contains(r.root, "{") {
		return key, nil
	}
	literal, invalid := pathBelow(r.root, key)
	if !r.used.versions[literal].IsZero() {
		return key, nil
	}
	if invalid == nil && selfpath.In(key) && r.t.literalSelf != nil && r.t.literalSelf(literal) {
		return key, nil
	}
	if err := r.checkWords(record.Join(r.root, strings.Trim(key, "/"))); err != nil {
		return "", err
	}
	return r.withSelf(placeholder.Unescape(key, selfpath.Word))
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

// checkWords returns an error for the first word in a path that the author of the template expects to be filled in.
func (r *run) checkWords(path string) error {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		word := placeholder.Unknown(segment, selfpath.Word)
		if word == "" || r.literalWords[word] {
			continue
		}
		prefix, err := r.withSelf(strings.Join(segments[:i+1], "/"))
		if err != nil {
			return err
		}
		if r.isAuthors(word) && !r.hasLiterally(prefix) {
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
func (r *run) hasLiterally(prefix string) bool {
	if r.t.inForce != nil && r.t.inForce(prefix[strings.LastIndexByte(prefix, '/'):]) {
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
