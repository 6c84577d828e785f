package crdtstore

import "syncagent/internal/record"

// EntryHolders returns members that are not connected and may hold an entry that the connected ones do not bring. If many entries
// are missing, each call covers a part of them.
func (s *Store) EntryHolders(connected func(record.PublicKey) bool) record.Holders {
	return s.loop.Wants.EntryHolders(s.self, connected, s.Policy(), s.clock.Milli())
}

// ChunkHolders is EntryHolders for the chunks of large values. While the disk is nearly full there are none.
func (s *Store) ChunkHolders(connected func(record.PublicKey) bool) record.Holders {
	h := s.loop.Wants.ChunkHolders(s.self, connected, s.Policy(), s.clock.Milli())
	if len(h.Authors)+len(h.Readers)+len(h.Others) > 0 && s.loop.CheckRoom() != nil {
		return record.Holders{}
	}
	return h
}
