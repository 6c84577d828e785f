package crdtstore

import (
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Keep names replaced values that outlast the history: some versions with their paths, and what some prefixes showed at some agent
// times. Expiry, revocation and the loss of the right to read still remove them.
//
// Each call replaces the last one, and none blocks. Nothing is stored, so call it before Run after a restart.
func (s *Store) Keep(versions map[record.Version]string, shownAt map[string][]time.Time) {
	keys := make(map[record.Version]record.Tag, len(versions))
	for v, path := range versions {
		keys[v] = s.network.PathKey(path)
	}
	var moments []apply.Moment
	for _, prefix := range slices.Sorted(maps.Keys(shownAt)) {
		var tag record.Tag
		if prefix != "/" {
			tag = s.network.TagOf(prefix)
		}
		for _, at := range shownAt[prefix] {
			moments = append(moments, apply.Moment{Prefix: tag, At: at.UnixMilli()})
		}
	}
	s.loop.Keep(keys, moments)
}

// HistoryEnds returns when a replaced version leaves the history of a host with the default settings. It returns the zero time if no
// later version is known.
func (s *Store) HistoryEnds(path string, v record.Version) (end time.Time, err error) {
	rows := s.kv.View()
	defer rows.Close()
	key := s.network.PathKey(path)
	err = schema.ScanSlots(rows, key[:], schema.SlotKey(key, v), false, func(_ []byte, next *view.Slot) (bool, error) {
		if next.Version != v {
			end = next.Version.HLC.Time().Add(view.Horizon)
		}
		return end.IsZero(), nil
	})
	return end, err
}
