package server

import (
	"net/http"

	"syncagent/agent/api"
)

// ofNetwork refuses requests that are meant for another network. Callers that name one get the agent's own with every answer.
func (s *Server) ofNetwork(next http.Handler) http.Handler {
	own := s.service.Network.String()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		meant := r.Header.Get(api.NetworkHeader)
		if meant != "" {
			w.Header().Set(api.NetworkHeader, own)
		}
		if meant != "" && meant != own {
			s.metrics.requests.WithLabelValues("refused", string(api.CodeWrongNetwork)).Inc()
			refuse(w, r, api.Errorf(api.CodeWrongNetwork, "the request is for network %.64q, but this agent belongs to %s", meant, own))
			return
		}
		next.ServeHTTP(w, r)
	})
}
