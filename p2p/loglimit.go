package p2p

import (
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

const maxLogLimited = 1024 // peers and subjects that are remembered

// logSubject is what a log line about a peer says, and how often it is logged for one peer.
type logSubject struct {
	about string
	every time.Duration
}

var (
	aboutAdmission = logSubject{"why it is not connected", 10 * time.Minute}
	aboutHangUp    = logSubject{"it closes connections at once", time.Hour} // there is an alarm, too
	aboutOrigins   = logSubject{"blocks from it are left out", time.Minute}
	aboutPolicy    = logSubject{"a policy from it is refused", time.Minute}
)

// logLimiter keeps what peers do from filling the log. It is safe for concurrent use.
type logLimiter struct {
	log  *slog.Logger
	mu   sync.Mutex
	last map[logLine]time.Time
}

type logLine struct {
	about logSubject
	peer  peer.ID
}

func newLogLimiter(log *slog.Logger) *logLimiter {
	return &logLimiter{log: log, last: map[logLine]time.Time{}}
}

// warn logs a warning about a peer, unless one on this subject was logged recently.
func (l *logLimiter) warn(about logSubject, p peer.ID, message string, args ...any) {
	if l.allow(about, p) {
		l.log.Warn(message, append([]any{"peer", p}, args...)...)
	}
}

// allow reports whether a line may be logged, and counts it if so.
func (l *logLimiter) allow(about logSubject, p peer.ID) bool {
	now := time.Now()
	line := logLine{about, p}
	l.mu.Lock()
	defer l.mu.Unlock()
	if last, known := l.last[line]; known && now.Sub(last) < about.every {
		return false
	}
	maps.DeleteFunc(l.last, func(l logLine, t time.Time) bool { return now.Sub(t) >= l.about.every })
	if len(l.last) >= maxLogLimited {
		return false
	}
	l.last[line] = now
	return true
}
