package apply

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// An agent whose clock ran ahead *recants* the writes that it dated in the future: it repeats all others in a new chain, and marks the old
// one (package compact). Other agents know such a write by its date, which is later than that of the mark.
//
// A stolen key can give a mark any date. So an agent drops the write at once only if it was still in the future when the agent last knew
// the state of the network. Otherwise the write is an orphan (stay.go).

// isAfter reports whether a write is not due at a time in Unix milliseconds.
func isAfter(write record.HLC, at int64) bool {
	return !(&view.Rules{Now: at}).Due(record.Version{HLC: write})
}

// NoteHeard notes that this agent has everything that a member had at a time. It is safe for concurrent use.
func (l *Loop) NoteHeard(at time.Time) { l.heard.Store(at.UnixMilli()) }

// noteMark remembers since when the mark of a chain may have been on its way.
func (l *Loop) noteMark(id chain.ID) {
	if _, held := l.Chains.Load().Ends[id]; !held || l.heard.Load() == 0 {
		return
	}
	if l.heardBefore == nil {
		l.heardBefore = map[chain.ID]int64{}
	}
	l.heardBefore[id] = l.heard.Load()
}

// wasEarly reports whether a write of a replaced chain was not due before this agent could know of the mark.
func (t *Turn) wasEarly(write record.HLC, id chain.ID) bool {
	heard, known := t.loop.heardBefore[id]
	return isAfter(write, t.chains.Marks[id].Came) || (known && isAfter(write, heard))
}

// Recants reports whether an agent takes back a write of its own, at an agent time. Admissions and erasures count whatever their date.
func Recants(date record.HLC, tags []record.Tag, now int64) bool {
	return isAfter(date, now) && !record.IsSighting(tags) && !erasure.IsItem(tags)
}

// Limits of the lists in Ahead.
const (
	aheadPaths  = 100
	aheadSample = 1000
)

// Ahead describes the writes that an agent would recant.
type Ahead struct {
	Paths  []string      // some of their paths
	Sample []record.Want // some of their versions; empty: there are none
	// Registered has all paths with a registration among them, and Ordinary is set if there are other writes.
	Registered map[string]bool
	Ordinary   bool
	// They become due between these times.
	From, Until time.Time
	// Behind is set if the store suggests that the clock is behind: other hosts have written later, or the store was made later.
	Behind bool
}

// FindAhead reads all slots. The apply loop need not run it.
func (l *Loop) FindAhead() (Ahead, error) {
	v := l.DB.View()
	defer v.Close()
	now, policy, read := l.Clock.Peak(), l.Policy(), contents.Reader(l.Chunks, v)
	found := Ahead{Behind: isAfter(record.HLCFromMilli(l.born), now), Registered: map[string]bool{}}
	err := schema.ScanSlots(v, nil, nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		switch {
		case !isAfter(s.Version.HLC, now):
		case !s.Own:
			found.Behind = found.Behind || policy.Allowed(s.Author, s.Tags, s.Version)
		case Recants(s.Version.HLC, s.Tags, now):
			if err := s.Load(read); err != nil && !errors.Is(err, disk.ErrCorrupt) {
				return false, err
			}
			found.add(s, read)
		}
		return true, nil
	})
	slices.Sort(found.Paths)
	return found, err
}

// EndsAhead reports whether a chain of this agent ends with a write from the future. A reset of the clock ends the chain, so this finds
// what FindAhead would, and reads one block for each run of the agent.
func (l *Loop) EndsAhead() (bool, error) {
	v := l.DB.View()
	defer v.Close()
	chains, now := l.Chains.Load(), l.Clock.Peak()
	for id, end := range chains.Ends {
		if id.Origin != l.Self || chains.Marks[id].Covers(end.Seq) {
			continue
		}
		raw, there, err := v.Get(schema.BlockKey(end.Digest))
		if err != nil || !there { // FindAhead has to tell
			return true, err
		}
		b, err := record.ParseBlock(bytes.Clone(raw))
		if err != nil {
			return false, err
		}
		if b.Bundle != nil && slices.ContainsFunc(b.Writes, func(w *record.Write) bool { return isAfter(w.HLC, now) }) {
			return true, nil
		}
	}
	return false, nil
}

func (a *Ahead) add(s *view.Slot, read view.Reader) {
	if s.IsRegistration(read) {
		a.Registered[s.Path] = true
	}
	a.Ordinary = a.Ordinary || s.IsOrdinary(read)
	due := s.Version.HLC.Time().Add(-view.DueAhead)
	if a.From.IsZero() || due.Before(a.From) {
		a.From = due
	}
	if due.After(a.Until) {
		a.Until = due
	}
	if len(a.Sample) < aheadSample {
		a.Sample = append(a.Sample, record.Want{PathKey: s.PathKey(), Version: s.Version})
	}
	if s.Path != "" && !record.Reserved(s.Path) && len(a.Paths) < aheadPaths && !slices.Contains(a.Paths, s.Path) {
		a.Paths = append(a.Paths, s.Path)
	}
}
