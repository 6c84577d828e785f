package server

import (
	"context"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
)

// Limits of the log of private reads. Each caller has its own, so that the flood of one hides no read of another.
const (
	maxNamedBytes = 16 << 10 // of the paths in one line; the line counts the others
	maxSources    = 8        // addresses in one line
	lineBytes     = 200      // what a line costs beside its paths

	// A caller may fill burstBytes of the log at once, and then one byte for each timePerByte: under 9 MB a day.
	burstBytes  = 32 << 10
	timePerByte = 10 * time.Millisecond
	floodPause  = 10 * time.Second // the least time between the lines of a caller that has used that up

	// Reads that belong together share a line. It is written after gatherQuiet without another call, or after gatherLimit.
	gatherQuiet = 3 * time.Second
	gatherLimit = 5 * time.Minute

	sweepAbove = 1024 // callers; then those without recent reads are forgotten
)

// readLog logs the reads of private values. Every read is counted in exactly one line. It is safe for concurrent use.
type readLog struct {
	log *slog.Logger

	mu      sync.Mutex
	readers map[string]*reader // by the name of the caller
}

// reader is a caller that has read private values.
type reader struct {
	name    string
	pending *tally      // reads that no line has yet; nil: none, and timer is stopped
	timer   *time.Timer // writes pending
	paid    time.Time   // when the caller has earned the bytes of all its lines; it gets no line before that
}

// tally is the content of one line.
type tally struct {
	first, last      time.Time
	methods, sources []string
	reads            int
	paths            map[string]bool
	bytes            int    // of paths
	unnamed          int    // reads whose paths did not fit
	below            string // the longest prefix that covers those
}

func (t *tally) add(method, source string, paths []string) {
	t.last = time.Now()
	if !slices.Contains(t.methods, method) {
		t.methods = append(t.methods, method)
	}
	if !slices.Contains(t.sources, source) && len(t.sources) < maxSources {
		t.sources = append(t.sources, source)
	}
	t.reads += len(paths)
	for _, at := range paths {
		switch {
		case t.paths[at]:
		case t.bytes+len(at) < maxNamedBytes:
			t.paths[at] = true
			t.bytes += len(at) + 1
		default:
			if t.unnamed == 0 {
				t.below = at
			}
			t.unnamed++
			for !record.Covers(t.below, at) {
				t.below = path.Dir(t.below)
			}
		}
	}
}

// add notes reads. They are logged by flush, or once the caller has been quiet.
func (l *readLog) add(caller, method, source string, paths []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.readerOf(caller)
	if r.pending == nil {
		r.pending = &tally{first: time.Now(), paths: map[string]bool{}}
	}
	r.pending.add(method, source, paths)
	l.gather(r)
}

func (l *readLog) readerOf(caller string) *reader {
	if r := l.readers[caller]; r != nil {
		return r
	}
	if len(l.readers) > sweepAbove {
		maps.DeleteFunc(l.readers, func(_ string, r *reader) bool {
			return r.pending == nil && time.Since(r.paid) > burstBytes*timePerByte
		})
	}
	r := &reader{name: caller}
	r.timer = time.AfterFunc(gatherQuiet, func() { l.flush(caller) })
	l.readers[caller] = r
	return r
}

// gather lets the pending line wait for more reads, and for its bytes to be earned.
func (l *readLog) gather(r *reader) {
	wait := min(gatherQuiet, gatherLimit-time.Since(r.pending.first))
	r.timer.Reset(max(wait, time.Until(r.paid)))
}

// prolong notes that a caller is still at work on what its pending line is about.
func (l *readLog) prolong(caller string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.readers[caller]; r != nil && r.pending != nil {
		l.gather(r)
	}
}

// flush writes the pending line of a caller, or else sets the time at which it may have one.
func (l *readLog) flush(caller string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.readers[caller]
	switch {
	case r == nil || r.pending == nil:
	case time.Now().Before(r.paid):
		r.timer.Reset(time.Until(r.paid))
	default:
		l.write(r)
	}
}

// flushAll writes all pending lines, for an agent that stops.
func (l *readLog) flushAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.readers {
		if r.pending != nil {
			l.write(r)
		}
	}
}

func (l *readLog) write(r *reader) {
	t, now := r.pending, time.Now()
	r.pending = nil
	r.timer.Stop()

	if oldest := now.Add(-burstBytes * timePerByte); r.paid.Before(oldest) {
		r.paid = oldest
	}
	r.paid = r.paid.Add(time.Duration(lineBytes+t.bytes) * timePerByte)
	if r.paid.After(now) && r.paid.Sub(now) < floodPause {
		r.paid = now.Add(floodPause)
	}

	attrs := []slog.Attr{slog.String("caller", r.name), slog.Any("from", t.sources), slog.Any("methods", t.methods), slog.Int("reads", t.reads)}
	if now.Sub(t.first) >= time.Second { // otherwise the time of the line tells when
		attrs = append(attrs, slog.Time("first", t.first), slog.Time("last", t.last))
	}
	if t.unnamed > 0 {
		attrs = append(attrs, slog.Int("unnamed", t.unnamed), slog.String("unnamed_below", t.below))
	}
	attrs = append(attrs, slog.Any("paths", slices.Sorted(maps.Keys(t.paths))))
	l.log.LogAttrs(context.Background(), slog.LevelInfo, "private read", attrs...)
}
