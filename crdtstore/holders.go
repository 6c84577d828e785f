package crdtstore

import (
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/record"
)

// EntryHolders returns members that are not connected and may hold an entry that the connected ones do not bring. If many entries
// are missing, each call covers a part of them.
func (s *Store) EntryHolders(connected func(record.PublicKey) bool) record.Holders {
	p := s.Policy()
	return s.loop.Wants.EntryHolders(s.otherMembers(p), connected, p, s.clock.Milli())
}

// ChunkHolders is EntryHolders for the chunks of large values. While the disk is nearly full there are none.
func (s *Store) ChunkHolders(connected func(record.PublicKey) bool) record.Holders {
	p := s.Policy()
	h := s.loop.Wants.ChunkHolders(s.otherMembers(p), connected, p, s.clock.Milli())
	if len(h.Authors)+len(h.Readers)+len(h.Others) > 0 && s.loop.CheckRoom() != nil {
		return record.Holders{}
	}
	return h
}

func (s *Store) otherMembers(p *acl.Policy) []record.PublicKey {
	return slices.DeleteFunc(p.Members(), func(k record.PublicKey) bool { return k == s.self })
}
