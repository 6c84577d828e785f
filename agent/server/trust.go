package server

import (
	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
)

// trust returns what an admin needs to sign policies and tokens on a machine without a configuration.
func (s *service) trust() *apiv1.Trust {
	admins := s.Store.Admins()
	t := &apiv1.Trust{
		Network: s.Network.String(), Pinned: acl.PeerIDs(admins.Pinned()), Fixed: admins.IsFixed(),
		Handovers: string(acl.WithHandovers(nil, admins.Followed())),
	}
	if token, err := acl.ParseToken(s.token()); err == nil {
		t.Genesis = token.Genesis.Encode()
	}
	return t
}
