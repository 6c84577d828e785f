package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/filemode"
)

// This file finds the private values in what the agent answers over TLS, for the readLog.

// reading is one request over TLS. Its methods do nothing for nil, which stands for any other request. It belongs to the goroutine
// that answers.
type reading struct {
	log            *readLog
	caller, source string
	synced         bool // it is a watch that has sent the present state
	backup         bool // it is a backup that has been noted
}

type readingKey struct{}

func readingOf(ctx context.Context) *reading {
	r, _ := ctx.Value(readingKey{}).(*reading)
	return r
}

// privateReads logs what callers over TLS read.
type privateReads struct {
	readLog
	mirrors sync.Map // the callers of the connections that mirrors and templates use, by remote address
}

func newPrivateReads(log *slog.Logger) *privateReads {
	return &privateReads{readLog: readLog{log: log, readers: map[string]*reader{}}}
}

// watch gives each request over TLS its reading. The reads of a request share a line. A mirror needs many requests to fill its
// directory, so its line waits until it is quiet or leaves.
func (p *privateReads) watch(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			next.ServeHTTP(w, r)
			return
		}
		caller := access.CallerOf(r.Context()).Name
		if r.Header.Get(api.FilesHeader) != "" || r.Header.Get(api.RenewalsHeader) != "" {
			p.mirrors.Store(r.RemoteAddr, caller)
			defer p.prolong(caller)
		} else {
			defer p.flush(caller)
		}
		source, _, _ := net.SplitHostPort(r.RemoteAddr) // that of TCP has a port
		ctx := context.WithValue(r.Context(), readingKey{}, &reading{log: &p.readLog, caller: caller, source: source})
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// closed writes the line of a mirror whose connection has ended.
func (p *privateReads) closed(c net.Conn) {
	caller, _ := p.mirrors.LoadAndDelete(c.RemoteAddr().String())
	if name, ok := caller.(string); ok {
		p.flush(name)
	}
}

// note logs the private values of a message that is about to be sent. Connect gives messages no type.
func (r *reading) note(method string, message any) {
	if r == nil {
		return
	}
	var entries []*apiv1.Entry
	switch m := message.(type) {
	case *apiv1.GetResponse:
		entries = append(entries, m.GetEntry())
	case *apiv1.ListResponse:
		entries = m.GetEntries()
	case *apiv1.HistoryResponse:
		entries = m.GetEntries()
	case *apiv1.WatchResponse:
		for _, e := range m.GetEvents() {
			entries = append(entries, e.GetEntry())
			r.synced = r.synced || e.GetType() == apiv1.EventType_EVENT_TYPE_SYNCED
		}
	case *apiv1.DownloadResponse:
		r.noteContent(method, m.GetEntry())
	case *apiv1.BackupResponse:
		r.noteBackup(method)
	}
	var paths []string
	for _, e := range entries {
		if e != nil && e.Value != nil && filemode.Private(e.GetMode()) {
			paths = append(paths, e.GetPath())
		}
	}
	if len(paths) > 0 {
		r.log.add(r.caller, method, r.source, paths)
	}
	if r.synced {
		r.log.flush(r.caller)
	}
}

// noteContent is note for an entry whose content is sent beside it. The entry may be nil.
func (r *reading) noteContent(method string, e *apiv1.Entry) {
	if r != nil && filemode.Private(e.GetMode()) {
		r.log.add(r.caller, method, r.source, []string{e.GetPath()})
	}
}

// noteBackup logs a backup as one read of the whole store.
func (r *reading) noteBackup(method string) {
	if !r.backup {
		r.backup = true
		r.log.add(r.caller, method, r.source, []string{"/"})
	}
}

// notingReads is a stream that notes the private values that it sends.
type notingReads struct {
	connect.StreamingHandlerConn
	reading *reading
}

func (c notingReads) Send(message any) error {
	c.reading.note(methodOf(c.Spec()), message)
	return c.StreamingHandlerConn.Send(message)
}
