// Package logburst keeps a log readable when the same thing happens to many hosts at once, as in a join or a cut.
//
// The first few events with one message get a line each. Further ones are collected, and share a line that has all their names.
// Nothing blocks, except on the log.
package logburst

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	inFull   = 4                // events of a burst that get a line each
	period   = 20 * time.Second // for which events are collected; one without any ends the burst
	maxNames = 200              // in one line
)

// Log is a log for events about hosts. It is safe for concurrent use. Its owner calls Flush every few seconds, and Close at the end.
type Log struct {
	log    *slog.Logger
	mu     sync.Mutex
	bursts map[kind]*burst
}

type kind struct {
	level   slog.Level
	message string
}

type burst struct {
	since time.Time // of the present period
	lines int       // that were logged in full
	names []string  // collected in this period
}

// New returns a Log that writes to log.
func New(log *slog.Logger) *Log { return &Log{log: log, bursts: map[kind]*burst{}} }

// Event logs something about one host. If it shares a line, the details are logged at the level debug.
func (l *Log) Event(level slog.Level, message, name string, details ...slog.Attr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := kind{level, message}
	b := l.bursts[k]
	if b == nil {
		b = &burst{since: time.Now()}
		l.bursts[k] = b
	}
	if b.lines < inFull {
		b.lines++
	} else {
		b.names = append(b.names, name)
		level = slog.LevelDebug
	}
	l.log.LogAttrs(context.Background(), level, message, append(details, slog.String("name", name))...)
	if len(b.names) == maxNames {
		l.summarize(k, b)
	}
}

// Withdraw takes a host out of a line that is still being collected, because the message is no longer true.
func (l *Log) Withdraw(level slog.Level, message, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b := l.bursts[kind{level, message}]; b != nil {
		b.names = slices.DeleteFunc(b.names, func(other string) bool { return other == name })
	}
}

// Flush logs the lines that are due.
func (l *Log) Flush() { l.flush(period) }

// Close logs all that was collected.
func (l *Log) Close() { l.flush(0) }

func (l *Log) flush(after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for k, b := range l.bursts {
		switch {
		case time.Since(b.since) < after:
		case len(b.names) == 0:
			delete(l.bursts, k)
		default:
			l.summarize(k, b)
		}
	}
}

func (l *Log) summarize(k kind, b *burst) {
	slices.Sort(b.names)
	l.log.Log(context.Background(), k.level, k.message, "times", len(b.names), "names", strings.Join(slices.Compact(b.names), " "))
	b.since = time.Now()
	b.names = nil
}
