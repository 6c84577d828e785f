package template

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
)

// This file has what other hosts may learn about a template. They may read its values, but perhaps not its text.

// addTemplate adds a text that was run, with the settings that decide what it means. The order of the texts does not count.
func (u *Used) addTemplate(parts ...string) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	subtle.XORBytes(u.templates[:], u.templates[:], sum[:])
	u.texts = append(u.texts, parts...)
}

// Texts returns the texts and settings that TemplateDigest covers, sorted. They must not leave the host.
func (s *Source) Texts() []string { return slices.Sorted(slices.Values(s.latest().Used.texts)) }

// TemplateDigest implements mirror.Templated. It covers the templates that the last text has included, and is empty before the first.
func (s *Source) TemplateDigest() string {
	last := s.latest()
	if last.at.IsZero() {
		return ""
	}
	return hex.EncodeToString(last.Used.templates[:8])
}

// place matches where package text/template has found an error. Its errors have no field for that.
var place = lazyregexp.New(`:(\d+)(:\d+)?: `)

// PublicError returns why the last rendering has failed, without quoting the template or naming a path outside its prefix. It is empty
// if the rendering has succeeded, or if nothing can be said.
func (s *Source) PublicError() string {
	return publicError(s.latest().failure(), cmp.Or(s.o.Template.Prefix, "/"))
}

func publicError(err error, prefix string) string {
	if err == nil {
		return ""
	}
	if missing, ok := errors.AsType[*MissingError](err); ok {
		if slices.ContainsFunc(missing.Paths, func(path string) bool { return !record.Covers(prefix, path) }) {
			return ""
		}
		return missing.Error()
	}
	if at := place().FindStringSubmatch(err.Error()); at != nil {
		return "the file is not up to date, because of line " + at[1] + " of its template: syncagent status there says why"
	}
	return ""
}
