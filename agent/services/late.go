//go:build linux && !client

package services

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/sync/spec"
	"syncagent/sync/template"
)

// A service is tried even if it has no values, so that the admin who publishes it learns of a typo. But it waits for missing values, while
// the others go into force, where a refusal would help nobody:
//
//   - Nobody watches a host that comes to the file later, and its own values may not exist yet.
//   - A registration or a publishing mirror of the same file writes its values only once that file is in force; but see early.go.
//   - A new template has no earlier file to go back to. The command that publishes it reports that it waits.

// excuse says which services of a trial may wait for their values.
type excuse struct {
	late     bool     // all; see comesLateTo
	supplied []string // those that lack values at or below these prefixes, which the file begins to write
}

// comesLateTo reports whether a file was published before this host opted in, or entered one of its groups.
func (h *host) comesLateTo(s *Signed) bool {
	return s.Serial < uint64(max(h.Since, h.Entered)) || s.Same(remembered(h.InForce))
}

// excuseFor returns the excuse for the trial of a file.
func (h *host) excuseFor(s *Signed) excuse {
	before := remembered(h.InForce).written()
	supplied := slices.DeleteFunc(s.written(), func(prefix string) bool { return slices.Contains(before, prefix) })
	return excuse{late: h.comesLateTo(s), supplied: supplied}
}

// written returns the prefixes below which the hosts of all groups write because of a file, which may be nil.
func (s *Signed) written() (prefixes []string) {
	file, _ := s.File() // it has no services after an error
	for _, r := range file.RegistrationsOf(file.Groups()...) {
		prefixes = append(prefixes, r.Path)
	}
	for _, group := range file.Groups() {
		for _, d := range file.Of(group) {
			if d.Publishes() || d.AsMirror().Mode == spec.Both {
				prefixes = append(prefixes, d.From)
			}
		}
	}
	for i, prefix := range prefixes {
		prefixes[i] = fixedPart(prefix)
	}
	return prefixes
}

// fixedPart returns the prefix above the first placeholder of a path, such as {self} and {address}, or else the path.
func fixedPart(pattern string) string {
	if fixed, _, varies := strings.Cut(pattern, "{"); varies {
		return path.Dir(fixed + "x")
	}
	return pattern
}

// covers reports whether a new or changed service of a trial waits for values.
func (e excuse) covers(ctx context.Context, env *Env, t *trial, d *Definition) bool {
	isNewTemplate := d.Kind == unit.Render && keeperOf(t.Old, d.To) == nil
	writes := d.Publishes() || d.AsMirror().Mode == spec.Both
	maySupply := len(e.supplied) > 0 && !writes
	if !e.late && !isNewTemplate && !maySupply {
		return false
	}
	missing, empty := d.lackedValues(ctx, env)
	lacked := slices.Concat(missing, empty)
	isSupplied := func(at string) bool {
		return slices.ContainsFunc(e.supplied, func(prefix string) bool { return record.Overlap(prefix, at) })
	}
	return (e.late && len(lacked) > 0) || (isNewTemplate && len(missing) > 0) || (maySupply && slices.ContainsFunc(lacked, isSupplied))
}

// lackedValues returns the paths without which a template cannot be rendered, and the empty prefixes that a service mirrors or lists.
func (d *Definition) lackedValues(ctx context.Context, env *Env) (missing, empty []string) {
	if d.Kind == unit.Mirror {
		var c Content
		c.addMirror(ctx, env, d)
		if c.Values == 0 {
			empty = []string{d.From}
		}
		return nil, empty
	}
	lists := &emptyLists{namedStore: d.store(env)}
	_, err := d.source(lists).Render(ctx)
	if e, ok := errors.AsType[*template.MissingError](err); ok {
		for _, at := range e.Paths {
			missing = append(missing, path.Clean(at)) // that of a list ends with a slash
		}
	}
	return missing, lists.prefixes
}

// emptyLists is a store that notes which lists had no value.
type emptyLists struct {
	namedStore
	prefixes []string
}

// View implements template.Store.
func (s *emptyLists) View(ctx context.Context, fn func(template.Reader) error) (string, error) {
	return s.namedStore.View(ctx, func(r template.Reader) error { return fn(emptyListReader{r, &s.prefixes}) })
}

type emptyListReader struct {
	template.Reader
	prefixes *[]string
}

// List implements template.Reader.
func (r emptyListReader) List(prefix string, texts bool, fn func(template.Value) error) error {
	empty := true
	err := r.Reader.List(prefix, texts, func(v template.Value) error {
		empty = false
		return fn(v)
	})
	if err == nil && empty {
		*r.prefixes = append(*r.prefixes, prefix)
	}
	return err
}
