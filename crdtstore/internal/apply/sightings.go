package apply

import (
	"slices"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// sightings has those sightings of a store that decide anything. A host publishes two heartbeats a day, for years. Of those that
// name it alike, only the first and the last can give it its name, or say when it lived. So judging the hosts does not get slower with age.
type sightings struct {
	admissions []record.Sighting
	ahead      []record.Sighting // heartbeats dated after now, which replace no earlier one
	past       map[naming]period
	now        int64 // agent time, Unix milliseconds
}

// naming is what a heartbeat says about the name of its host, see record.Sighting.NamesAlike.
type naming struct {
	host    record.PublicKey
	name    string
	renames bool
}

type period struct{ first, last record.HLC }

// readSightings reads all sightings of a store.
func readSightings(v disk.View, network record.NetworkID, now int64) (*sightings, error) {
	all := &sightings{past: map[naming]period{}, now: now}
	return all, schema.ScanSlots(v, record.SightingRange(), nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		if one, ok := s.Sighting(network); ok {
			all.add(one)
		}
		return true, nil
	})
}

// add takes sightings in any order.
func (all *sightings) add(s record.Sighting) {
	switch {
	case s.By != s.Host:
		all.admissions = append(all.admissions, s)
	case s.At.Milli() > all.now:
		all.ahead = append(all.ahead, s)
	default:
		key := naming{s.Host, s.Name, s.Pulse() == record.Renames}
		p, known := all.past[key]
		if !known {
			p.first = s.At
		}
		all.past[key] = period{min(p.first, s.At), max(p.last, s.At)}
	}
}

// advance moves on to a later agent time.
func (all *sightings) advance(now int64) {
	ahead := all.ahead
	all.now, all.ahead = now, nil
	for _, s := range ahead {
		all.add(s)
	}
}

// list returns the admissions in the order in which they were added, and then the heartbeats in no order.
func (all *sightings) list() []record.Sighting {
	list := slices.Concat(all.admissions, all.ahead)
	for key, p := range all.past {
		for _, at := range slices.Compact([]record.HLC{p.first, p.last}) {
			list = append(list, record.Sighting{By: key.host, Host: key.host, Name: key.name, At: at})
		}
	}
	return list
}

// storedSightings returns the sightings of a view that decide anything. It is safe for concurrent use.
func (l *Loop) storedSightings(v disk.View) ([]record.Sighting, error) {
	if l.foreseen != nil {
		return l.foreseen, nil
	}
	all, err := readSightings(v, l.Network, l.Clock.Peak())
	return all.list(), err
}

// knownSightings is storedSightings from memory. It reads rows only the first time, after a sweep, and after the clock was set back.
func (t *Turn) knownSightings() (_ []record.Sighting, err error) {
	l := t.loop
	if l.foreseen != nil {
		return l.foreseen, nil
	}
	if l.sightings == nil || t.peak < l.sightings.now {
		l.sightings, err = readSightings(t.view, l.Network, t.peak)
	}
	l.sightings.advance(t.peak)
	return l.sightings.list(), err
}
