// Package renewal recognises renewals: versions with a TTL that repeat the bytes and mode of the version with a TTL before them.
//
// A Table knows the series of each path that was shown to a mirror or template of this host. Package staging shows a whole series under
// its first version, so nothing behind it sees a change. A file may still have a version from before the series: later bytes were stopped
// and taken back, or the value arrived after its expiry. Its mirror or template then asks with that version, see Table.RenewedAs.
//
// The table survives a restart. Its file gets a line when a series begins, is first renewed, and ends. Later renewals write nothing. The
// lines are not synced: after a power cut a mirror may see a new version of the same bytes, which changes no file.
package renewal

import (
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync"
	"time"

	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// maxSeries is how many series of one path are kept. A mirror that holds a change back may still show an earlier one.
const maxSeries = 8

// Series is a value with a TTL and its renewals.
type Series struct {
	First, Last record.Version // as far as this host has seen them
	Content     record.ID      // see ContentOf
	Expires     time.Time      // of Last
	Ended       bool           // the path has shown something else since, or nothing
	Resumes     bool           // First may itself be a renewal, of a version that no file of this host was shown
}

// Renewed returns when the last renewal was written; zero if there was none.
func (s Series) Renewed() time.Time {
	if s.Last == s.First {
		return time.Time{}
	}
	return s.Last.HLC.Time()
}

// MayBeRenewed is Renewed for files, which must not take a value for one that was never renewed.
func (s Series) MayBeRenewed() time.Time {
	if s.Resumes {
		return s.Last.HLC.Time()
	}
	return s.Renewed()
}

func (s Series) covers(v record.Version) bool {
	return s.First.Compare(v) <= 0 && v.Compare(s.Last) <= 0
}

// ContentOf returns the hash of the mode and the bytes of an item, which is the same on all hosts. The item has its value.
func ContentOf(i *crdtstore.Item) (content record.ID) {
	sum := sha256.New()
	head := binary.BigEndian.AppendUint16(nil, i.Mode)
	sum.Write(binary.BigEndian.AppendUint64(head, uint64(i.Size)))
	sum.Write(i.Value)
	for _, chunk := range i.Chunks {
		sum.Write(chunk[:])
	}
	sum.Sum(content[:0])
	return content
}

// Table has the series of all paths. It is safe for concurrent use, and its readers may be at different states of the store.
type Table struct {
	mu     sync.Mutex
	series map[string][]Series // by path, the oldest first; only the last can be open
	file   file
}

// Open reads the table of a host from its data directory. It starts empty if the file cannot be read.
func Open(dataDir string, log *slog.Logger) *Table {
	t := &Table{series: map[string][]Series{}, file: newFile(dataDir, log)}
	t.file.read(t.set)
	return t
}

// Knows reports whether a path has a series.
func (t *Table) Knows(path string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.series[path]) > 0
}

// KnowsAny reports whether a path that is selected has a series. Selects must not use the Table.
func (t *Table) KnowsAny(selects func(path string) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for path := range t.series {
		if selects(path) {
			return true
		}
	}
	return false
}

// Find returns the series that a version belongs to.
func (t *Table) Find(path string, v record.Version) (Series, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.series[path] {
		if s.covers(v) {
			return s, true
		}
	}
	return Series{}, false
}

// Current returns the series of a path that has not ended.
func (t *Table) Current(path string) (Series, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.newest(path)
	return s, s.isOpen()
}

func (s Series) isOpen() bool { return !s.First.IsZero() && !s.Ended }

func (t *Table) newest(path string) (none Series) {
	if all := t.series[path]; len(all) > 0 {
		return all[len(all)-1]
	}
	return none
}

// RenewedAs returns the version under which a path shows this content with a TTL; zero if it shows something else.
func (t *Table) RenewedAs(path string, content record.ID) record.Version {
	s, open := t.Current(path)
	if !open || s.Content != content {
		return record.Version{}
	}
	return s.First
}

// Note records that a path shows a version with a TTL, and returns its series.
func (t *Table) Note(path string, v record.Version, content record.ID, expires time.Time) Series {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, alone := t.newest(path), Series{First: v, Last: v, Content: content, Expires: expires}
	same := !s.First.IsZero() && s.Content == content
	switch {
	case same && s.covers(v):
		return s
	case v.Compare(s.Last) <= 0: // the reader is behind, or the path has fallen back to an earlier version
		return alone
	case same && !s.Ended:
		firstRenewal := s.Last == s.First
		s.Last, s.Expires = v, expires
		t.set(path, s)
		if firstRenewal {
			t.save(path, s)
		}
		return s
	}
	t.end(path, v)
	t.set(path, alone)
	t.save(path, alone)
	return alone
}

// Resume sets Resumes in a series that Note has returned.
func (t *Table) Resume(path string, s Series) Series {
	t.mu.Lock()
	defer t.mu.Unlock()
	if newest := t.newest(path); newest.First == s.First {
		newest.Resumes = true
		t.set(path, newest)
		t.save(path, newest)
	}
	s.Resumes = true
	return s
}

// End records that a path shows no value with a TTL. By is what it shows: a delete, a value without a TTL, or one that has expired.
func (t *Table) End(path string, by record.Version) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.end(path, by)
}

func (t *Table) end(path string, by record.Version) {
	s := t.newest(path)
	if !s.isOpen() || by.Compare(s.Last) < 0 {
		return
	}
	s.Ended = true
	t.set(path, s)
	t.save(path, s)
}

// set replaces the newest series of a path, or adds a later one. An ended series without renewals is only a version, and is dropped.
func (t *Table) set(path string, s Series) {
	all := t.series[path]
	if t.newest(path).First == s.First && len(all) > 0 {
		all = all[:len(all)-1]
	}
	if !s.Ended || s.Last != s.First {
		all = append(all, s)
	}
	all = slices.Delete(all, 0, max(0, len(all)-maxSeries))
	t.series[path] = all
	if len(all) == 0 {
		delete(t.series, path)
	}
}

func (t *Table) save(path string, s Series) {
	if !t.file.add(path, s) {
		t.forgetExpired()
		t.file.rewrite(t.series)
	}
}

// keptFor is how long a series stays after its expiry.
const keptFor = 24 * time.Hour

// forgetExpired drops old series. The file has no late renewals, so an open series gets a day after the start to show one.
func (t *Table) forgetExpired() {
	old := func(s Series) bool {
		return time.Since(s.Expires) > keptFor && (s.Ended || time.Since(t.file.opened) > keptFor)
	}
	for path, all := range t.series {
		t.series[path] = slices.DeleteFunc(all, old)
		if len(t.series[path]) == 0 {
			delete(t.series, path)
		}
	}
}
