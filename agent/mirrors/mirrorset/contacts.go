package mirrorset

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/statefile"
)

const (
	// maxSpans is how many connections are remembered of one member. Beyond that, its oldest two count as one.
	maxSpans = 16
	// saveContactsEvery keeps a line that comes and goes from wearing the disk.
	saveContactsEvery = 3 * time.Second
)

// contacts remembers when this host was in touch with which members, also over restarts, and when it last heard from each. All times
// are agent time. It is safe for concurrent use.
type contacts struct {
	file statefile.File[map[string][]span] // by the key of the member; only save uses it after the start
	log  *slog.Logger

	mu       sync.Mutex
	spans    map[record.PublicKey][]span // the oldest first; only the last one may be open
	heard    map[record.PublicKey]time.Time
	saidLeft map[record.PublicKey]time.Time // when a member last said that it has left
	looked   time.Time                      // when note was last called
	changed  bool                           // the file has other spans

	savedAt time.Time // only save uses it
}

// span is a time in which a member was connected. One that was open when the agent ended lasts until its next start, so renewals from
// that time count as seen among the same members.
type span struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until,omitzero"` // zero: it is open
	Left  bool      `json:"left,omitempty"` // it ended because the member left
}

func (s span) has(t time.Time) bool {
	return !t.Before(s.From) && (s.Until.IsZero() || !t.After(s.Until))
}

// openContacts reads the file. What cannot be read is forgotten, and values of that time expire without a delay.
func openContacts(file string, log *slog.Logger) *contacts {
	c := &contacts{file: statefile.At[map[string][]span](file), log: log, spans: map[record.PublicKey][]span{}}
	c.heard, c.saidLeft = map[record.PublicKey]time.Time{}, map[record.PublicKey]time.Time{}
	saved, err := c.file.Load()
	if err != nil {
		log.Warn("it is not known any more which members this host was in touch with", "file", file, "error", err)
	}
	for id, spans := range saved {
		member, err := record.ParsePublicKey(id)
		if err == nil && len(spans) > 0 {
			c.spans[member] = spans
		}
	}
	return c
}

// note takes the members that this host is in touch with now, with when they were heard. It forgets hosts that are no members any more.
func (c *contacts) note(connected map[record.PublicKey]time.Time, isMember func(record.PublicKey) bool, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.looked.IsZero() {
		c.looked = now.Add(-alarmInterval)
	}
	for member, spans := range c.spans {
		last := &spans[len(spans)-1]
		_, there := connected[member]
		switch {
		case !isMember(member):
			delete(c.spans, member)
			delete(c.heard, member)
			delete(c.saidLeft, member)
			c.changed = true
		case !there && last.Until.IsZero():
			last.Until, last.Left, c.changed = now, now.Sub(c.saidLeft[member]) <= leftKept, true
			delete(c.saidLeft, member)
		}
	}
	for member, heard := range connected {
		if heard.After(c.heard[member]) {
			c.heard[member] = heard
		}
		spans := c.spans[member]
		if len(spans) > 0 && spans[len(spans)-1].Until.IsZero() {
			continue
		}
		if len(spans) >= maxSpans {
			spans[1].From = spans[0].From
			spans = spans[1:]
		}
		c.spans[member], c.changed = append(spans, span{From: c.looked}), true // it has connected since then
	}
	c.looked = now
}

// noteHeard records that this host has all that a member had at a time, without a connection to it.
func (c *contacts) noteHeard(member record.PublicKey, at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spans[member]) > 0 && at.After(c.heard[member]) {
		c.heard[member] = at
	}
}

// noteLeft records that a member says that it has left. That counts if its connection ends soon, and until it connects again.
func (c *contacts) noteLeft(member record.PublicKey, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.spans[member]) > 0 {
		c.saidLeft[member] = now
	}
}

// leftLately reports whether a member has said within leftKept that it has left. A neighbour may still name it.
func (c *contacts) leftLately(member record.PublicKey, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	said := c.saidLeft[member]
	if spans := c.spans[member]; len(spans) > 0 && spans[len(spans)-1].Left {
		said = spans[len(spans)-1].Until
	}
	return now.Sub(said) <= leftKept
}

// since divides the members that were in touch at one of some moments into those that were heard since a time, and the others.
// Members that have left are in neither.
func (c *contacts) since(t time.Time, moments ...time.Time) (heard, silent []record.PublicKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for member, spans := range c.spans {
		inTouch := slices.ContainsFunc(spans, func(s span) bool { return slices.ContainsFunc(moments, s.has) })
		switch {
		case !inTouch, spans[len(spans)-1].Left:
		case c.heard[member].Before(t):
			silent = append(silent, member)
		default:
			heard = append(heard, member)
		}
	}
	return heard, silent
}

// saveSoon is save, unless that has just written the file.
func (c *contacts) saveSoon() {
	if time.Since(c.savedAt) >= saveContactsEvery {
		c.save()
	}
}

// save writes the file if the spans have changed. One goroutine at a time calls it.
func (c *contacts) save() {
	c.mu.Lock()
	if !c.changed && !c.file.Unsaved() {
		c.mu.Unlock()
		return
	}
	saved := make(map[string][]span, len(c.spans))
	for member, spans := range c.spans {
		saved[member.String()] = slices.Clone(spans)
	}
	c.changed = false
	c.mu.Unlock()
	c.file.SaveOrLog(saved, c.log.Warn,
		"cannot record which members this host is in touch with: after a restart, renewed values may leave templates too early")
	c.savedAt = time.Now()
}
