package server

import (
	"errors"
	"io"
	"net/http"
	"path"
	"strings"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/server/access"
	"syncagent/agent/server/listen"
	"syncagent/internal/record"
)

// maxMessage is the largest request: a full batch, with room for what surrounds the values, base64 in JSON included.
const maxMessage = (record.MaxWriteBytes + 2<<20) * 3 / 2

// fullHandler serves everything to the caller in the request's context.
func (s *Server) fullHandler() http.Handler {
	services, plain, below := s.services(), s.plainHandler(), s.routesBelow()
	// No http.ServeMux: it answers unclean paths with a redirect to another one.
	return s.limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for prefix, p := range below {
			if r.URL.Path == prefix || strings.HasPrefix(r.URL.Path, prefix+"/") {
				s.serve(w, r, p)
				return
			}
		}
		if service := services[path.Dir(r.URL.Path)+"/"]; service != nil {
			if err := checkStreamFormat(r); err != nil {
				writeHTTPError(w, err)
				return
			}
			service.ServeHTTP(w, r) // 404 tells clients that the agent is older than the call
			return
		}
		plain.ServeHTTP(w, r)
	}))
}

// serve answers a call by plain HTTP if its rule lets the caller in.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, p route) {
	if err := p.may(access.CallerOf(r.Context()), s.service.Store.Policy()); err != nil {
		writeHTTPError(w, err)
		return
	}
	p.serve(w, r)
}

// plainHandler serves what is open to everyone on this host: nothing of the store's content, and names of paths only to
// callers that may control the agent.
func (s *Server) plainHandler() http.Handler {
	routes := s.plainRoutes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
			return
		}
		name := r.URL.Path
		if strings.HasPrefix(name, challengePrefix+"/") {
			name = challengePrefix
		}
		p, ok := routes[name]
		if !ok {
			writeHTTPError(w, &api.Error{Code: api.CodeNotFound, Message: "nothing is served here under this path",
				Hint: "entries are served by the unix socket and by api.tls, at /v1/kv/PATH, /v1/list/PREFIX and /v1/watch/PREFIX"})
			return
		}
		s.serve(w, r, p)
	})
}

// probe answers a health probe. Both fail while the disk hangs.
func (s *Server) probe(w http.ResponseWriter, good bool, answer string) {
	switch {
	case s.service.DiskHangs():
		http.Error(w, "the disk of data_dir hangs: syncagent status says since when", http.StatusServiceUnavailable)
	case !good:
		http.Error(w, "not "+answer, http.StatusServiceUnavailable)
	default:
		_, _ = io.WriteString(w, answer+"\n")
	}
}

// asCaller answers requests as the caller on their connection.
func (s *Server) asCaller(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := listen.CallerOf(r.Context())
		if err != nil {
			s.metrics.requests.WithLabelValues("refused", string(api.CodeDenied)).Inc()
			refuse(w, r, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(access.WithCaller(r.Context(), c)))
	})
}

// limited refuses more requests at once than configured, and sets their deadline.
func (s *Server) limited(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		quota := s.quotaOf(r.Context())
		room, open := &quota.requests, func(float64) {}
		if r.URL.Path == apiv1connect.KVWatchProcedure || isRawWatch(r) {
			room, open = &quota.watches, s.metrics.watches.Add
		}
		spare := 0
		if r.URL.Path == apiv1connect.AgentStatusProcedure {
			spare = spareStatuses
		}
		leave := room.admit(access.CallerOf(r.Context()).Name, spare)
		if leave == nil {
			s.metrics.requests.WithLabelValues("refused", string(api.CodeBusy)).Inc()
			refuse(w, r, errBusy)
			return
		}
		defer leave()
		open(1)
		defer open(-1)
		next.ServeHTTP(w, withDeadlines(w, r, s.timeout))
	})
}

// refuse answers a request of any kind with an error.
func refuse(w http.ResponseWriter, r *http.Request, err error) {
	if writer := connect.NewErrorWriter(); writer.IsSupported(r) {
		_ = writer.Write(w, r, toConnect(err)) // a caller that left needs no answer
		return
	}
	writeHTTPError(w, err)
}

// raw answers a request of plain HTTP below a route by serve.
func (s *Server) raw(w http.ResponseWriter, r *http.Request, route string, serve func(http.ResponseWriter, *http.Request) error) {
	start := time.Now()
	err := serve(w, r)
	cutOff := errors.Is(err, errCutOff)
	if err != nil && !cutOff {
		writeHTTPError(w, s.explain(r.Context(), err))
	}
	method := "raw other"
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodDelete:
		method = "raw " + strings.ToLower(r.Method)
	}
	s.answered(r.Context(), method, s.rawPathsToLog(r, route), false, err, time.Since(start))
	if cutOff {
		panic(http.ErrAbortHandler)
	}
}
