package writer

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"path"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/record"
)

// --wait is for the state that the user asked for, whoever has written it. A command that is repeated writes nothing, and must still
// fail for as long as hosts lack that state. A command that has written is judged by its own writes first.

// expected is versions that --wait is for: either the writes of this command, or versions that were there already.
type expected struct {
	lines   batch.Spool     // "VERSION PATH"; the paths of one write follow each other
	writes  map[string]bool // the versions of this command's writes, without an index
	hasPuts bool            // those writes do more than delete
	deletes int             // so many of the last lines are deletes that were there already
}

// found reports whether the versions were there already.
func (e *expected) found() bool { return len(e.writes) == 0 }

// pathVersion is a line of expected.
type pathVersion struct{ path, version string }

// write returns the version without its index.
func (p pathVersion) write() string { return p.version[:max(0, strings.LastIndexByte(p.version, '-'))] }

// addWrite adds the paths of a write of this command.
func (e *expected) addWrite(version string, ops []*apiv1.Op) {
	if e.writes == nil {
		e.writes = map[string]bool{}
	}
	e.writes[version] = true
	for i, op := range ops {
		e.hasPuts = e.hasPuts || op.GetPut() != nil
		e.lines.Add(versionOf(version, i) + " " + pathOf(op))
	}
}

// versionOf returns the version of the path that has an index in a write.
func versionOf(write string, index int) string { return fmt.Sprintf("%s-%03x", write, index) }

func pathOf(op *apiv1.Op) string { return op.GetDelete().GetPath() + op.GetPut().GetPath() }

// parts returns how often eachPart calls its function.
func (e *expected) parts() int {
	if e.found() {
		return (e.lines.Count + batch.MaxPaths - 1) / batch.MaxPaths
	}
	return len(e.writes)
}

// eachPart calls fn for each write of this command. Versions that were found are cut into parts of that size.
func (e *expected) eachPart(fn func([]pathVersion) error) error {
	var part []pathVersion
	err := e.lines.Each(func(line string) error {
		var next pathVersion
		next.version, next.path, _ = strings.Cut(line, " ")
		full := e.found() && len(part) == batch.MaxPaths
		otherWrite := !e.found() && len(part) > 0 && part[0].write() != next.write()
		if full || otherWrite {
			if err := fn(part); err != nil {
				return err
			}
			part = nil
		}
		part = append(part, next)
		return nil
	})
	if err != nil || len(part) == 0 {
		return err
	}
	return fn(part)
}

// Waits reports whether Await will wait for other hosts.
func (w *Writer) Waits() bool { return w.wait != nil && !w.DryRun }

// Writes returns the versions of the writes of a command with --wait.
func (w *Writer) Writes() iter.Seq[string] { return maps.Keys(w.own.writes) }

// IsOwn reports whether a command with --wait has written a version.
func (w *Writer) IsOwn(version string) bool {
	return w.own.writes[pathVersion{version: version}.write()]
}

// Expect makes Await wait for a version that the command need not write, because the path has it already.
func (w *Writer) Expect(path, version string) {
	if w.Waits() && !w.IsOwn(version) {
		w.unchanged.lines.Add(version + " " + path)
		w.widenScope(path)
	}
}

// ExpectOwn makes Await wait for a version of one path that the agent has written for this command.
func (w *Writer) ExpectOwn(path, version string) {
	if w.Waits() {
		w.byAgent = true
		w.own.addWrite(pathVersion{version: version}.write(), batch.PutOps(&apiv1.PutRequest{Path: path}))
		w.widenScope(path)
	}
}

// ExpectDeleted is Expect for a delete. It comes after all calls of Expect.
func (w *Writer) ExpectDeleted(path, version string) {
	before := w.unchanged.lines.Count
	w.Expect(path, version)
	w.unchanged.deletes += w.unchanged.lines.Count - before
}

// widenScope makes the scope of the wait cover a path.
func (w *Writer) widenScope(to string) {
	w.scope = cmp.Or(w.scope, to)
	for w.scope != "/" && !record.Covers(w.scope, to) {
		w.scope = path.Dir(w.scope)
	}
}

// ExpectListed is Expect for the entries of a list that the command covers. Values that expire, or have, are no lasting state.
// A list of deletes must come last.
func (w *Writer) ExpectListed(ctx context.Context, r *apiv1.ListRequest, covers func(*apiv1.Entry) bool) error {
	if !w.Waits() {
		return nil
	}
	expect := w.Expect
	if r.GetDeleted() {
		expect = w.ExpectDeleted
	}
	_, err := w.env.Agent().Entries(ctx, r, func(e *apiv1.Entry) error {
		if e.GetExpires() == nil && covers(e) {
			expect(e.GetPath(), e.GetVersion())
		}
		return nil
	})
	return err
}
