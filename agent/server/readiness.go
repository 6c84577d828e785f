package server

import (
	"net/http"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
)

// readiness answers /readyz. With ?admitted, an agent is ready only while it is admitted: before that it has no values to give, and a
// rolling update must not move on. Other parameters are ignored.
func (s *Server) readiness(w http.ResponseWriter, r *http.Request) {
	serves := s.service.Serves()
	if serves && r.URL.Query().Has("admitted") && !s.service.admitted() {
		s.probe(w, false, "admitted: see syncagent status and syncagent peers")
		return
	}
	s.probe(w, serves, "ready")
}

// admitted reports whether this host is a member, and not just in its own view. A host that has founded the network
// alone counts only if there is nobody to answer, as in a cluster of one node.
func (s *service) admitted() bool {
	refused := slices.ContainsFunc(s.Alarms.Messages(), func(a *apiv1.Alarm) bool { return a.GetCode() == alarmcode.Invitation })
	// Where a member is connected, the refusal is that of a part which began alone. One such host must not make all others unready.
	refused = refused && !slices.ContainsFunc(s.Options.Peers.Peers(), (*apiv1.Peer).GetConnected)
	unmet := s.Unmet != nil && s.Unmet()
	return s.Store.Policy().Member(s.Self) && !refused && !unmet
}
