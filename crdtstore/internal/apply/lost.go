package apply

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// Package missing gives up the wants that no host has. This file reports each such path once: in the log, and in the alarm
// entry-lost, which ends when the path has a value again or the agent restarts. A row g remembers the report.

const (
	giveUpEvery = 1000 // milliseconds between two looks at the wants, at least
	giveUpIdle  = 5000 // and at most
	lostNamed   = 5    // paths in the alarm
)

// lostPaths is what the loop knows of the paths that were reported.
type lostPaths struct {
	reported map[record.Tag]record.Version // the rows g
	alarmed  map[record.Tag]string         // those that this run reported, with their names
	changed  bool                          // alarmed, since the alarm was updated
	looked   int64                         // agent time of the last look at the wants
}

// loadLost reads the rows g, after the wants.
func (l *Loop) loadLost(v disk.View) error {
	return v.Scan([]byte{schema.LostPrefix}, nil, false, func(k, value []byte) (bool, error) {
		version, err := record.VersionFrom(value)
		if err != nil || len(k) != 1+len(record.Tag{}) {
			return false, fmt.Errorf("%w: row of a lost value", disk.ErrCorrupt)
		}
		l.lost.reported[record.Tag(k[1:])] = version
		l.Wants.GiveUpTo(record.Tag(k[1:]), version)
		return true, nil
	})
}

// giveUp ends the waits that are hopeless by now.
func (t *Turn) giveUp() {
	l := t.loop
	if since := t.now - l.lost.looked; l.Filling || since >= 0 && since < giveUpEvery || l.Wants.Len() == 0 {
		return
	}
	l.lost.looked = t.now
	if !t.policy.Member(l.Self) || l.full != notFull || l.Refusals.Any() {
		return // the cause is here, and has its own alarm
	}
	others := slices.DeleteFunc(t.policy.Members(), func(k record.PublicKey) bool { return k == l.Self })
	l.Wants.GiveUp(others, t.now)
}

// noteLost reports the highest version of a path that is given up, unless that was done before.
func (t *Turn) noteLost(p *pathState) {
	lost := &t.loop.lost
	reported, known := lost.reported[p.key]
	stillWanted := false
	for _, s := range p.result.Wants {
		if s.Holds() && !s.EndedTooSoon(t.peak) {
			continue // it has lost a chunk or its entry: that is the alarm value-lost
		}
		if shown := p.result.Shown; shown != nil && s.Version.Compare(shown.Version) < 0 {
			continue // it was recalled, and its caller says what is missing
		}
		if known && s.Version.Compare(reported) <= 0 {
			stillWanted = true
			break
		}
		if next := p.result.Next; next != nil && s.Version.Compare(next.Version) < 0 {
			continue // a newer value is here, and only waits for the rest of its write
		}
		if want, ok := t.loop.Wants.GivenUp(p.key, s.Version); ok {
			t.reportLost(want, p.result.Shown)
			return
		}
	}
	if known && !stillWanted {
		t.rows.Delete(schema.LostKey(p.key))
		delete(lost.reported, p.key)
		delete(lost.alarmed, p.key)
		lost.changed = true
	}
}

func (t *Turn) reportLost(want missing.Slot, shown *view.Slot) {
	name := want.Path
	if name == "" { // blocks have only hashes of paths
		name = fmt.Sprintf("an unknown path that %s wrote on %s", want.Author.Short(), want.Version.HLC.Time().Format("2006-01-02 15:04 MST"))
	}
	t.loop.Log.Warn("gave up waiting for a value that no host has", "path", name, "version", want.Version.String(),
		"shows_older", shown != nil && shown.Visible(t.now))
	t.rows.Set(schema.LostKey(want.PathKey), want.Version.Append(nil))
	lost := &t.loop.lost
	lost.reported[want.PathKey], lost.alarmed[want.PathKey], lost.changed = want.Version, name, true
}

// alarmGivenUp raises, updates or ends the alarm entry-lost.
func (l *Loop) alarmGivenUp() {
	if !l.lost.changed {
		return
	}
	l.lost.changed = false
	if len(l.lost.alarmed) == 0 {
		l.Alarm(alarmcode.EntryLost, "")
		return
	}
	var names []string // the first in sorted order
	for _, name := range l.lost.alarmed {
		if i, _ := slices.BinarySearch(names, name); i < lostNamed {
			names = slices.Insert(names, i, name)[:min(len(names)+1, lostNamed)]
		}
	}
	message := "no host that answers has the newest value of " + strings.Join(names, ", ")
	if more := len(l.lost.alarmed) - len(names); more > 0 {
		message += fmt.Sprintf(" and %d more paths, which the log names", more)
	}
	l.Alarm(alarmcode.EntryLost, message)
}

// dropAbandoned drops the parts of large values in place of which a newer version is fetched.
func (t *Turn) dropAbandoned(p *pathState) error {
	for _, s := range p.result.Wants {
		if s.Lacking && !s.Own && t.loop.Wants.Abandoned(p.key, s.Version) {
			if err := t.dropEntry(s); err != nil {
				return err
			}
		}
	}
	return nil
}
