//go:build linux && !client

package services

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// historyDepth is how many versions of a copy are searched for the newest signed one.
const historyDepth = 20

// Copy is what the store has at the path of a group. Hosts may have written there, so nothing counts without a signature.
type Copy struct {
	Exists  bool      // or did
	Newest  *Signed   // that a present admin has signed; nil: none, or a file of a replaced admin has superseded it
	Hidden  bool      // a later write has replaced or deleted it
	History []Version // all that a present or replaced admin has signed, the last write first: hosts still run those
}

// Version is a file with its version in the store.
type Version struct {
	*Signed
	Version string
}

// ReadCopy reads the history of a group's path. One that the caller may not read does not exist.
func ReadCopy(ctx context.Context, env *Env, group string, network record.NetworkID, admins acl.Admins) (c Copy, err error) {
	r, err := ask(ctx, env, env.Agent.KV.History, &apiv1.HistoryRequest{Path: PathOf(group), Values: true, Limit: historyDepth})
	if e := api.ErrorOf(err); e != nil && (e.Code == api.CodeNotFound || e.Code == api.CodeDenied) {
		return c, nil
	}
	keys := admins.Keys()
	for _, handover := range admins.Followed() {
		keys = slices.Concat(keys, handover.From)
	}
	everAdmins := acl.Pin(network, keys)
	var replaced uint64 // the highest serial among the later writes whose key is no admin any more
	for i, e := range r.GetEntries() {
		c.Exists = true
		s, invalid := ParseSigned(e.GetValue())
		if invalid != nil || s.Verify(network, everAdmins) != nil {
			continue
		}
		c.History = append(c.History, Version{s, e.GetVersion()})
		if !admins.Has(s.Admin) {
			replaced = max(replaced, s.Serial)
			continue
		}
		superseded := s.Serial < replaced // hosts keep running the later file
		if !superseded && (c.Newest == nil || s.Serial > c.Newest.Serial) {
			c.Newest, c.Hidden = s, i > 0
		}
	}
	return c, err
}

// hiddenCopies says which files of this host's groups somebody has overwritten. The mirror need not notice that: if the file in force is
// put back before the new one has had its turn, there is no change for it.
func (h *host) hiddenCopies(ctx context.Context) (reasons []string) {
	for _, group := range h.groups {
		c, _ := ReadCopy(ctx, h.env, group, h.network, h.admins) // an agent that does not answer takes no reports either
		if c.Hidden {
			reasons = append(reasons, "somebody has replaced or deleted the newest signed file at "+PathOf(group)+": run `syncagent services apply` again")
		}
	}
	return reasons
}
