package server

import (
	"net/http"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/p2p"
)

// bootstrapList is Peers that know where the bootstrap addresses lead.
type bootstrapList interface {
	// BootstrapIsSelf reports whether they lead to no other host, not even to one that is silent.
	BootstrapIsSelf() bool
}

// readiness answers /readyz. With ?admitted, an agent is ready only while it is admitted: before that it has no values to give, and a
// rolling update must not move on. Other parameters are ignored, as earlier releases ignore all.
func (s *Server) readiness(w http.ResponseWriter, r *http.Request) {
	serves := s.service.Serves()
	if serves && r.URL.Query().Has("admitted") && !s.service.admitted() {
		s.probe(w, false, "admitted: see syncagent status and syncagent peers")
		return
	}
	s.probe(w, serves, "ready")
}

// admitted reports whether this host is a member, and not just in its own view. A host with an invitation and the first policy admits
// itself if nobody answers. That counts only if there is nobody to answer, as in a cluster of one node.
func (s *service) admitted() bool {
	policy := s.Store.Policy()
	refused := slices.ContainsFunc(s.Alarms.Messages(), func(a *apiv1.Alarm) bool { return a.GetCode() == p2p.AlarmInvitation })
	if refused || !policy.Member(s.Self) {
		return false
	}
	if !policy.Invited(s.Self) || len(policy.Members()) > 1 {
		return true
	}
	list, ok := s.Options.Peers.(bootstrapList)
	return ok && list.BootstrapIsSelf()
}
