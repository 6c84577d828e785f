package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/sys/pause"
)

const (
	watchPrefix = "/v1/watch"
	// A quiet watch gets a first sign of life soon, as an answer, and later ones that show that the connection works.
	firstSignOfLife = 100 * time.Millisecond
	signOfLife      = kv.SignOfLife
)

func isRawWatch(r *http.Request) bool {
	return r.URL.Path == watchPrefix || strings.HasPrefix(r.URL.Path, watchPrefix+"/")
}

// rawWatch answers GET /v1/watch/PREFIX with the events below a prefix: as server-sent events to callers that accept
// text/event-stream, as JSON lines to others. ?since=CURSOR or the header Last-Event-ID resumes, ?values=true brings
// values along. ?prefix=/P, as often as needed, adds prefixes.
func (s *Server) rawWatch(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	line := &eventLine{w: w, events: acceptsEvents(r)}
	err := s.serveWatch(r, line)
	s.answered(r.Context(), "raw watch", s.rawPathsToLog(r, watchPrefix), true, err, time.Since(start))
	if err != nil && r.Context().Err() == nil {
		line.fail(err)
	}
}

func acceptsEvents(r *http.Request) bool {
	for part := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		if kind, _, err := mime.ParseMediaType(part); err == nil && kind == "text/event-stream" {
			return true
		}
	}
	return false
}

// parseWatch makes the same request of a URL as Watch of the KV service takes.
func parseWatch(r *http.Request) (*apiv1.WatchRequest, error) {
	if err := checkMethod(r, http.MethodGet); err != nil {
		return nil, err
	}
	prefix, err := pathBelow(r.URL, watchPrefix)
	if err != nil {
		return nil, err
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, kv.BadRequest("bad query")
	}
	out := &apiv1.WatchRequest{Since: r.Header.Get("Last-Event-ID")}
	for name, values := range q {
		switch {
		case name == "prefix":
			out.Prefixes = values
		case len(values) != 1:
			return nil, kv.BadRequest("query parameter %q: want it once", name)
		case name == "since":
			if out.Since == "" { // a client that reconnects knows better than its first URL
				out.Since = values[0]
			}
		case name == "values" && slices.Contains([]string{"true", "false"}, values[0]):
			out.Values = values[0] == "true"
		case name == "durable" && slices.Contains([]string{"true", "false"}, values[0]):
			out.Durable = values[0] == "true"
		default:
			return nil, kv.BadRequest("query parameter %q: only since, prefix, values=true and durable=true are known", name)
		}
	}
	if prefix != "" && prefix != "/" || len(out.Prefixes) == 0 {
		out.Prefixes = append(out.Prefixes, prefix)
	}
	return out, nil
}

func (s *Server) serveWatch(r *http.Request, line *eventLine) error {
	request, err := parseWatch(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	var alive sync.WaitGroup
	defer alive.Wait() // nothing is written after the handler
	defer cancel()
	alive.Go(func() { line.keepAlive(ctx, cancel) })
	err = s.values.WatchTo(ctx, request, func(m *apiv1.WatchResponse) error {
		readingOf(ctx).note("raw watch", m)
		return line.send(m)
	})
	if ctx.Err() != nil && r.Context().Err() == nil && s.stop.Err() == nil {
		return nil // keepAlive found the line dead
	}
	return err
}

// eventLine writes events for one caller.
type eventLine struct {
	events bool // server-sent events, else JSON lines

	mu      sync.Mutex
	w       http.ResponseWriter
	started bool
}

// start sends the header of the answer. The caller holds mu.
func (l *eventLine) start() {
	if l.started {
		return
	}
	l.started = true
	h := l.w.Header()
	h.Set("Content-Type", "application/x-ndjson")
	if l.events {
		h.Set("Content-Type", "text/event-stream")
	}
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // for proxies that hold back what comes in drops
	l.w.WriteHeader(http.StatusOK)
}

// send writes the events of a message.
func (l *eventLine) send(m *apiv1.WatchResponse) error {
	var b bytes.Buffer
	for _, e := range m.GetEvents() {
		out := api.NewEventJSON(e)
		if l.events {
			fmt.Fprintf(&b, "id: %s\nevent: %s\ndata: ", out.Cursor, out.Type)
		}
		if err := json.NewEncoder(&b).Encode(out); err != nil { // one line: JSON escapes line ends
			return err
		}
		if l.events {
			b.WriteByte('\n')
		}
	}
	return l.write(b.Bytes())
}

// write sends a part of the answer.
func (l *eventLine) write(b []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.start()
	if _, err := l.w.Write(b); err != nil {
		return err
	}
	return http.NewResponseController(l.w).Flush()
}

// keepAlive shows that the watch is there while nothing happens. It calls dead when nobody takes that any more.
func (l *eventLine) keepAlive(ctx context.Context, dead func()) {
	sign := "" // the header is enough at first
	// All watches share one wake-up, but only after one full wait: the output of a short watch has no blanks.
	for delay, early := firstSignOfLife, true; pause.For(ctx, delay); early = false {
		if l.events {
			sign = ":\n\n"
		}
		if l.write([]byte(sign)) != nil {
			dead()
			return
		}
		sign = " " // may stand before the next line of JSON
		delay = pause.ToBeat(signOfLife)
		if early {
			delay = signOfLife
		}
	}
}

// fail sends why the watch ends: as an answer of its own if nothing was sent yet.
func (l *eventLine) fail(err error) {
	l.mu.Lock()
	started := l.started
	l.mu.Unlock()
	if !started {
		writeHTTPError(l.w, err)
		return
	}
	body, _ := json.Marshal(map[string]any{"type": "error", "error": api.MessageJSON{Message: infoOf(err)}}) // strings always encode
	form := "%s\n"
	if l.events {
		form = "event: failure\ndata: %s\n\n" // "error" is what a browser calls a broken connection
	}
	_ = l.write(fmt.Appendf(nil, form, body)) // the caller may be gone
}
