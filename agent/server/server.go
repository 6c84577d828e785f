package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fleet"
	"syncagent/agent/index"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/agent/server/listen"
	"syncagent/internal/sys/pause"
)

// Members answers other members, and describes this host to the server.
type Members = fleet.Responder

// Options are the dependencies of a server.
type Options struct {
	Members
	Name    string // of this agent
	Version string // of the program

	Files   kv.Store // shows what the files of this host show
	Steady  kv.Store // shows a renewed value under one version
	Indexes *index.Set

	Registrations Registry

	DiskHangs func() bool      // reports whether writes wait for the disk of the store
	Now       func() time.Time // agent time
	Reload    func() (*apiv1.ReloadResponse, error)

	TokenText func() (string, error) // returns the token by which this host joined, for backups; may be nil
	JoinToken string                 // without TokenText: the file of that token, which may be missing
	PeersFile string                 // of the node, for backups, too
	Page      PageOptions

	Log      *slog.Logger
	Registry *prometheus.Registry // is served at /metrics; the server adds metrics of its own
}

// Settings are what can change while a server runs.
type Settings struct {
	Requests, Watches int  // answered at once, at most, for each quota; without any, all are refused
	LogRequests       bool // at level info; failed ones are logged in any case
	LogPaths          bool // logs requests too, with the paths that they name
}

// Server answers requests. It is safe for concurrent use.
type Server struct {
	log      *slog.Logger
	registry *prometheus.Registry
	metrics  *metrics
	service  *service
	values   *kv.Service
	files    *kv.Service // shows the values as the files of this host show them
	steady   *kv.Service // see Options.Steady
	page     *statusPage
	reads    *privateReads
	stop     context.Context //nolint:containedctx // ends all streams when the agent stops; it is no request's context

	timeout     time.Duration // of requests that are no streams
	privileged  quota         // of root and the agent's own user
	others      quota
	challenges  limit // that wait for their answer
	logRequests atomic.Bool
	logPaths    atomic.Bool
}

// New returns a server whose streams end when stop does. Before Use it answers nothing but Status.
func New(stop context.Context, o Options) *Server {
	valuesOf := func(store kv.Store, files bool) *kv.Service {
		return kv.New(stop, kv.Options{
			Store: store, Files: files, Self: o.Self, Network: o.Network, Indexes: o.Indexes, Now: o.Now, Log: o.Log, LimitRead: limitRead,
		})
	}
	s := &Server{
		log: o.Log, registry: o.Registry, metrics: newMetrics(o.Registry), timeout: requestTimeout,
		values: valuesOf(o.Store, false), files: valuesOf(o.Files, true), steady: valuesOf(o.Steady, true), stop: stop,
	}
	s.service = &service{Options: o, Querier: fleet.NewQuerier(o.Members, o.Name, o.Version, s.values), started: time.Now(), branch: rand.Text(), busy: s.busy}
	s.reads = newPrivateReads(o.Log)
	s.challenges.set(maxChallenges)
	s.page = newStatusPage(stop, s.service, o.Page)
	o.Registry.MustRegister(collector{s.service})
	return s
}

// Use puts settings in force. Requests that are being answered stay.
func (s *Server) Use(c Settings) {
	for _, q := range []*quota{&s.privileged, &s.others} {
		q.requests.set(c.Requests)
		q.watches.set(c.Watches)
	}
	s.logRequests.Store(c.LogRequests || c.LogPaths)
	s.logPaths.Store(c.LogPaths)
}

// Serve answers the callers on a listener of the API until ctx ends.
func (s *Server) Serve(ctx context.Context, l *listen.Listener) error {
	defer s.reads.flushAll()
	return s.serveOn(ctx, l, s.ofNetwork(s.asCaller(s.reads.watch(s.fullHandler()))))
}

// ServeOwn is Serve for a listener that only this process can reach. Its callers have the rights of the agent.
func (s *Server) ServeOwn(ctx context.Context, l net.Listener) error {
	next, caller := s.fullHandler(), access.AsAgent("agent")
	return s.serveOn(ctx, l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(access.WithCaller(r.Context(), caller)))
	}))
}

// ServePlain answers on a listener whose callers nobody knows until ctx ends: health, metrics and the status page, and
// nothing of the store's content.
func (s *Server) ServePlain(ctx context.Context, l net.Listener) error {
	return s.serveOn(ctx, l, s.plainHandler())
}

const (
	headerTimeout = 5 * time.Second
	idleTimeout   = 2 * time.Minute
	headerBytes   = 64 << 10 // a path of 1 KiB can triple by escaping
	// pingTimeout is long because pings only keep idle watches open in proxies. A client that is suspended cannot answer them.
	pingTimeout = 24 * time.Hour
	// stopTimeout is what requests get to finish when the agent stops; then their connections are closed.
	stopTimeout  = time.Second
	closeTimeout = 10 * time.Second // for handlers to notice that, on a host that has much else to do
	// streamsPerConn is how many watches and calls one HTTP/2 connection carries. gRPC clients let what is over wait without an
	// error, so the limits of the configuration, whose errors say why, have to come first.
	streamsPerConn = 1 << 20
)

// serveOn answers on a listener until ctx ends; then it lets requests finish for a while. Streams end at once, by the
// context that New was given.
func (s *Server) serveOn(ctx context.Context, l net.Listener, handler http.Handler) error {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true) // gRPC
	protocols.SetUnencryptedHTTP2(true)
	var handlers sync.WaitGroup
	h := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			handlers.Add(1)
			defer handlers.Done()
			handler.ServeHTTP(answerWriter{w}, r)
		}),
		Protocols:         protocols,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: streamsPerConn, SendPingTimeout: signOfLife, PingTimeout: pingTimeout},
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytes,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
	}
	begin := h.Serve
	if own, ok := l.(*listen.Listener); ok {
		h.ConnContext = own.ConnContext
		if config := own.TLSConfig(); config != nil {
			h.TLSConfig = config
			handshakes := listen.LogHandshakes(s.log)
			h.ConnState = func(c net.Conn, state http.ConnState) {
				handshakes(c, state)
				if state == http.StateClosed {
					s.reads.closed(c)
				}
			}
			h.ErrorLog = slog.NewLogLogger(s.log.Handler(), slog.LevelDebug) // strangers must not fill the log
			begin = func(l net.Listener) error { return h.ServeTLS(l, "", "") }
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		if err := begin(l); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve %s: %w", l.Addr(), err)
		}
		return nil
	})
	group.Go(func() error {
		<-ctx.Done()
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if err := h.Shutdown(stopping); err == nil {
			return nil
		}
		if err := h.Close(); err != nil {
			return fmt.Errorf("close %s: %w", l.Addr(), err)
		}
		// The connections are closed, but what their requests read from must not go away before they end.
		if !pause.ForGroup(&handlers, closeTimeout) {
			return errors.New("stop api: a request did not end in time")
		}
		return nil
	})
	return group.Wait()
}

// Value returns the value of a path and its size to the caller in ctx, if that may read it.
func (s *Server) Value(ctx context.Context, path string) (io.ReadCloser, int64, error) {
	item, err := s.values.Item(ctx, path, true)
	if err != nil {
		return nil, 0, err
	}
	return s.service.Store.Content(&item), item.Size, nil
}
