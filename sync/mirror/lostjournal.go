package mirror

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
