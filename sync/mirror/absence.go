package mirror

import (
	"context"
	"fmt"

	"syncagent/crdtstore/record"
)

// Absence says why a source does not show a version that a mirror has.
type Absence uint8

// The reasons.
const (
	Gone      Absence = iota // deleted, expired, replaced, or its author may not write any more: the file goes, too
	Late                     // the source is behind and may still show it: its store was lost, or another agent was asked
	Withdrawn                // nobody deleted it, but this host may not read the path any more
	Never                    // only of the zero version: nothing was ever written at the path
	Confirmed                // Gone, and somebody confirmed for all hosts that the file goes, however many others go with it
)

// Why files stay that the source does not show.
const (
	whyLate      = "the store does not know of the version in this file: it stays until that has caught up"
	whyFound     = "it is not in the store any more, and since the mirror lost its journal nobody can tell whether it was edited here"
	whyWithdrawn = "the policy no longer lets this host read it, and nobody deleted it"
)

// absences asks the source about the versions that files have and that it does not show any more.
func (s *session) absences(ctx context.Context, paths []string) (map[string]Absence, error) {
	versions := map[string]record.Version{}
	for _, path := range paths {
		b, based := s.j.at(path)
		if w, wanted := s.want.at(path); based && (!wanted || b.found() || w.version.Compare(b.version) < 0) {
			versions[s.want.absolute(path)] = b.version
		}
	}
	if len(versions) == 0 {
		return nil, nil
	}
	absences, err := s.m.src.Absences(ctx, versions)
	if err != nil {
		return nil, fmt.Errorf("ask for what is gone below %s: %w", s.m.o.Prefix, err)
	}
	return absences, nil
}

// keepUnexplained replaces an action that would remove a file, or take it back to an earlier version, without a reason for that.
func (i *item) keepUnexplained(a action) action {
	if i.based && i.base.found() {
		return i.decideFound(a)
	}
	back := a == write && i.based && i.have.same && i.want.version.Compare(i.base.version) < 0
	switch {
	case a != remove && !back:
		return a
	case i.absence == Late:
		return await
	case i.absence == Withdrawn:
		return retain
	}
	return a
}

// noteKept records the files that stay though the source does not show them.
func (s *session) noteKept(p *plan) {
	for _, i := range p.behind {
		s.setFailing(i.path, whyLate)
	}
	for _, i := range p.retain {
		delete(s.dirty, i.path)
		s.retained[i.path] = whyWithdrawn
		if i.absence == Gone {
			s.retained[i.path] = whyFound
		}
	}
}

// Too many removals at once are held until somebody agrees, also over restarts, so the journal names them. Otherwise the files
// that are written meanwhile would make them a smaller share of all, and they would happen.

// hold records which removals are held from now on, and which are no removals any more.
func (s *session) hold(p *plan) error {
	n := line{Freed: p.freed}
	s.emptied = p.emptied
	for _, i := range p.emptied {
		delete(s.dirty, i.path)
		s.held[i.path] = true
	}
	for _, i := range p.held {
		delete(s.dirty, i.path)
		s.held[i.path] = true
		if !i.base.held {
			n.Held = append(n.Held, i.path)
		}
	}
	if len(n.Held)+len(n.Freed) == 0 {
		return nil
	}
	return s.j.append(n)
}

// A journal can be lost while the directory stays: the disk of data_dir was replaced, or the host was installed anew. The
// marker in the directory shows that. Its files may then be of any age, and must not count as edits. The new journal names
// them as found, with their hashes and without a version. The source decides about each path as soon as it knows all of them.

// found reports whether the base is of a file that the mirror found after it had lost its journal.
func (b *base) found() bool { return b.version.IsZero() }

// begin writes the first line of the journal.
func (s *session) begin() error {
	h, err := s.header()
	if err != nil {
		return err
	}
	n := line{Mirror: &h}
	if s.root.known {
		if err := s.adoptFiles(&n); err != nil {
			return err
		}
		s.m.o.Log.Warn("the mirror has lost its journal and compares what is in the directory", "dir", s.m.o.Dir, "files", len(n.Base))
	}
	return s.j.append(n)
}

// adoptFiles adds the files in the directory to the first line of the journal, and the live generation if the mirror swapped.
func (s *session) adoptFiles(n *line) error {
	if s.m.o.Mode == ModePush { // there, the directory decides
		return nil
	}
	if to, err := s.top.root.Readlink(liveLink); err == nil && isGeneration(to) {
		live, err := openGeneration(s.top.root, to)
		if err != nil {
			return err
		}
		if live != nil {
			defer live.Close() //nolint:errcheck // opened for reading
			n.Swap, n.Done = &swap{Dir: to}, &outcome{}
			s.tree = newTree(live, s.m.owner, s.m.group, s.m.verified)
			defer func() { s.tree.closeDirs(); s.tree = s.top }()
		}
	}
	if s.m.swaps() && n.Swap == nil { // it never showed anything: files in the root are not its own
		return nil
	}
	if s.m.o.File != "" {
		s.mark(s.m.o.File)
	} else if err := s.markBelow("."); err != nil {
		return err
	}
	for path := range s.dirty {
		if !s.m.filter.Takes(path) {
			continue
		}
		i := item{path: path}
		err := s.tree.observe(&i)
		if err == nil && i.have.kind == regular {
			var b base
			b, err = s.tree.sum(path, i.have.fingerprint)
			if err == nil {
				n.Base = append(n.Base, stage(path, "", b))
			}
		}
		if err != nil && isGeneral(err) {
			return err
		} // a file that cannot be read is compared as any other path
	}
	return nil
}

// decideFound replaces an action that a found file does not allow.
func (i *item) decideFound(a action) action {
	switch {
	case a == nothing || a == forget:
		return a
	case i.absence == Late: // something newer may come
		return await
	case a != remove:
		return a
	case i.absence == Never:
		return release
	}
	return retain
}

// releaseFound forgets found files that belong to somebody else. No trigger is notified, since nothing changed.
func (s *session) releaseFound(items []item) error {
	if len(items) == 0 {
		return nil
	}
	o := outcome{}
	for _, i := range items {
		delete(s.dirty, i.path)
		o.Gone = append(o.Gone, goneFile{Path: i.path})
	}
	return s.j.append(line{Done: &o})
}
