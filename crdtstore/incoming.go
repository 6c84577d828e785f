package crdtstore

import (
	"errors"
	"slices"
	"strings"

	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/missing"
	"syncagent/internal/record"
)

// Incoming is a large value that is on its way to this agent, or was until lately. At most one of its flags is set.
type Incoming struct {
	Path    string
	Version record.Version
	NoRoom  bool // the disk is too full for it, or refuses it
	Arrived bool // the path shows this version or a later one, which a watch may have yet to report
	Flowing bool // chunks are coming, of this value or of those that go first
}

// AnyIncoming reports whether Incoming may return something. It reads no row.
func (s *Store) AnyIncoming() bool { return s.loop.Wants.AnyLarge(s.clock.Milli()) }

// Incoming returns up to 2,000 such values below a prefix. It leaves out those that no reachable member seems to have.
func (s *Store) Incoming(prefix string, connected func(record.PublicKey) bool) (values []Incoming, err error) {
	policy := s.Policy()
	if policy == nil || !s.AnyIncoming() {
		return nil, nil
	}
	at := missing.Outlook{
		Policy:    policy,
		Connected: slices.DeleteFunc(policy.Members(), func(k record.PublicKey) bool { return k == s.self || !connected(k) }),
		NoRoom:    s.loop.CheckRoom() != nil || s.loop.Refusals.Any(),
		Now:       s.clock.Milli(),
	}
	tag := s.network.TagOf(prefix)
	wants := s.loop.Wants.Large(func(tags []record.Tag) bool { return prefix == "/" || slices.Contains(tags, tag) }, at)
	n, err := s.Snapshot()
	if err != nil {
		return nil, err
	}
	defer n.Close()
	for _, w := range wants {
		v, ok, err := n.incoming(w, at.NoRoom)
		if err != nil && !errors.Is(err, ErrCorrupt) { // damage has its own alarm, and must not stop a mirror
			return nil, err
		}
		if ok {
			values = append(values, v)
		}
	}
	return values, nil
}

// incoming describes a want. It returns false if the chunks would not change what the path shows.
func (n *Snapshot) incoming(w missing.Large, noRoom bool) (v Incoming, ok bool, err error) {
	s, err := contents.LoadSlot(n.s.chunks, n.view, w.PathKey, w.Version)
	if err != nil || s == nil || !s.Known {
		return v, false, err
	}
	shown, _, err := n.Shown(s.Path)
	if err != nil || !n.may(s) || s.Over(n.now) || !n.viewRules(new(error)).Due(s.Version) {
		return v, false, err
	}
	v = Incoming{Path: strings.Clone(s.Path), Version: s.Version, Arrived: shown.Compare(s.Version) >= 0}
	v.NoRoom = noRoom && !v.Arrived && !w.Ended
	v.Flowing = w.Flowing && !v.Arrived && !v.NoRoom
	return v, true, nil
}
