package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	golog "github.com/ipfs/go-log/v2"
	"go.uber.org/zap/zapcore"
	"golang.org/x/term"

	"syncagent/agent/config"
	"syncagent/internal/sys/logpipe"
	"syncagent/internal/text/printable"
)

// NewLogger makes the agent's logger on w: text when w is a terminal, else JSON, unless the format is given. Lines to the
// journal of systemd begin with their priority. The levels can be changed while it is in use.
func NewLogger(w io.Writer, c config.LogConfig) (*slog.Logger, *Levels, error) {
	levels := new(Levels)
	if err := levels.Set(c); err != nil {
		return nil, nil, err
	}
	options := &slog.HandlerOptions{Level: slog.LevelDebug} // levelled chooses
	text := c.Format == "text"
	if f, ok := fileBehind(w); ok && c.Format == "auto" {
		text = term.IsTerminal(int(f.Fd()))
	}
	h := levelled{levels: levels}
	if toJournal(w) {
		h.journal = &journalWriter{w: w}
		w = h.journal
	}
	w = printable.Writer{To: w} // JSON leaves direction marks as they are
	h.Handler = slog.NewJSONHandler(w, options)
	if text {
		h.Handler = slog.NewTextHandler(w, options)
	}
	return slog.New(h), levels, nil
}

// fileBehind returns the file that a log goes to, if it is one.
func fileBehind(w io.Writer) (*os.File, bool) {
	if pipe, ok := w.(*logpipe.Writer); ok {
		w = pipe.Unwrap()
	}
	f, ok := w.(*os.File)
	return f, ok
}

var bridge sync.Once

// BridgeLibraries sends what libraries log through go-log (boxo and what it uses) to the agent's handler. go-log is
// global to the process, so the first agent of a process gets its lines.
func BridgeLibraries(h slog.Handler) {
	bridge.Do(func() {
		golog.SetupLogging(golog.Config{Level: golog.LevelWarn})
		golog.SetPrimaryCore(slogCore{h})
	})
}

// slogCore is a zapcore.Core that writes to a slog.Handler.
type slogCore struct{ h slog.Handler }

// Enabled says yes to all: go-log filters by subsystem before, slog by level after. A core that says no makes zap
// print a complaint for every logger.
func (slogCore) Enabled(zapcore.Level) bool { return true }

func (c slogCore) With(fields []zapcore.Field) zapcore.Core {
	return slogCore{c.h.WithAttrs(attrsOf(fields))}
}

func (c slogCore) Check(e zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.h.Enabled(context.Background(), slogLevel(e.Level)) {
		return checked.AddCore(e, c)
	}
	return checked
}

func (c slogCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	r := slog.NewRecord(e.Time, slogLevel(e.Level), e.Message, e.Caller.PC)
	r.AddAttrs(slog.String("logger", e.LoggerName))
	r.AddAttrs(attrsOf(fields)...)
	return c.h.Handle(context.Background(), r)
}

func (slogCore) Sync() error { return nil }

func slogLevel(l zapcore.Level) slog.Level {
	switch {
	case l < zapcore.InfoLevel:
		return slog.LevelDebug
	case l == zapcore.InfoLevel:
		return slog.LevelInfo
	case l == zapcore.WarnLevel:
		return slog.LevelWarn
	}
	return slog.LevelError
}

func attrsOf(fields []zapcore.Field) []slog.Attr {
	encoder := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(encoder)
	}
	attrs := make([]slog.Attr, 0, len(encoder.Fields))
	for key, value := range encoder.Fields {
		attrs = append(attrs, slog.Any(key, value))
	}
	return attrs
}

// Levels says how much is logged by each part of the agent. What belongs to which part, a logger carries as the
// attribute "part". They can be changed while they are in use.
type Levels struct {
	now atomic.Pointer[map[string]slog.Level] // "": parts that have none of their own
}

// Set puts the levels of c in force. On an error nothing has changed.
func (l *Levels) Set(c config.LogConfig) error {
	next := map[string]slog.Level{}
	var errs []error
	set := func(part, name string) {
		var level slog.Level
		if err := level.UnmarshalText([]byte(name)); err != nil {
			errs = append(errs, fmt.Errorf("log level: want debug, info, warn or error, not %q", name))
		}
		next[part] = level
	}
	set("", c.Level)
	c.Levels.Each(set)
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	l.now.Store(&next)
	return nil
}

// Of returns the least level that part logs.
func (l *Levels) Of(part string) slog.Level {
	levels := *l.now.Load()
	if level, ok := levels[part]; ok {
		return level
	}
	return levels[""]
}

// levelled is a handler that leaves out what is below the level of its part, and tells the journal of systemd how grave the rest is.
type levelled struct {
	slog.Handler
	levels  *Levels
	part    string
	journal *journalWriter // nil: the log goes somewhere else
}

func (h levelled) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.levels.Of(h.part)
}

func (h levelled) Handle(ctx context.Context, r slog.Record) error {
	if h.journal != nil {
		h.journal.mu.Lock()
		defer h.journal.mu.Unlock()
		h.journal.priority = priorityOf(r.Level)
	}
	return h.Handler.Handle(ctx, r)
}

func (h levelled) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if a.Key == "part" {
			h.part = a.Value.String()
		}
	}
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

func (h levelled) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}

// The journal of systemd takes "<N>" before a line for its priority (sd-daemon(3)). So `journalctl -p warning` finds
// what is one, whatever the format.

// toJournal reports whether a file is what systemd gave this process for its journal, as systemd.exec(5) says under
// JOURNAL_STREAM.
func toJournal(w io.Writer) bool {
	f, ok := fileBehind(w)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// journalWriter puts priorities before lines.
type journalWriter struct {
	mu       sync.Mutex
	w        io.Writer
	priority int
}

// Write gets one whole line: handlers of slog promise that.
func (w *journalWriter) Write(line []byte) (int, error) {
	if _, err := w.w.Write(append(fmt.Appendf(nil, "<%d>", w.priority), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}

func priorityOf(l slog.Level) int {
	switch {
	case l < slog.LevelInfo:
		return 7
	case l < slog.LevelWarn:
		return 6
	case l < slog.LevelError:
		return 4
	}
	return 3
}

// LibraryLog returns a handler for the log of libp2p: its warnings and errors.
func LibraryLog(h slog.Handler) slog.Handler { return libraryLog{h, slog.LevelWarn} }

// libraryLog lets only what is as grave as least through: libraries talk a lot.
type libraryLog struct {
	slog.Handler
	least slog.Level
}

func (h libraryLog) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= h.least && h.Handler.Enabled(ctx, l)
}

// WithAttrs learns which part of the library speaks. Identify warns of each peer that closes a connection at once, as
// every agent does with one that is not admitted yet, or that dialled it at the same moment: that is no warning.
func (h libraryLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if a.Key == "logger" && a.Value.String() == "net/identify" {
			h.least = slog.LevelError
		}
	}
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

func (h libraryLog) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
