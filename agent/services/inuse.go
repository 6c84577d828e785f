package services

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// This file tells other commands which services are published. It verifies and checks nothing, so the client can ask, too. Its answers
// are only for messages, and for refusals that an admin can override.

// Outlines has the services of each group that has any.
type Outlines map[string][]Outline

// ReadOutlines returns the services that the store shows to the caller. With an error, it returns those that it could read.
func ReadOutlines(ctx context.Context, env *Env) (all Outlines, unread error) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	all = Outlines{}
	for e, err := range env.Agent.List(ctx, api.ServicesPrefix, client.Values()) {
		if err != nil {
			return all, err
		}
		group := path.Base(e.Path)
		if !strings.HasPrefix(group, "@") || e.Path != PathOf(group) { // no host follows it
			continue
		}
		outlines, err := parseOutlines(group, e.Value)
		if err != nil { // its hosts still run an earlier file
			unread = fmt.Errorf("%s: %w", e.Path, err)
		}
		if len(outlines) > 0 {
			all[group] = outlines
		}
	}
	return all, unread
}

// AskVersions returns the versions of all copies, by path. It fails if the agent cannot tell them.
func AskVersions(ctx context.Context, env *Env) (map[string]string, error) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	complete := func(gaps *apiv1.Gaps) error { return api.IncompleteError(api.ServicesPrefix, gaps) }
	versions := map[string]string{}
	request := &apiv1.ListRequest{Prefix: api.ServicesPrefix, Check: apiv1.Check_CHECK_ALL}
	_, err := env.Agent.CheckedEntries(ctx, request, complete, func(e *apiv1.Entry) error {
		versions[e.GetPath()] = e.GetVersion()
		return nil
	})
	if api.CodeOf(err) != api.CodeDenied {
		return versions, err
	}
	// A host that may not read the copies still knows whether there are any. The first file brings the rule that it lacks.
	var gaps *apiv1.Gaps
	request = &apiv1.ListRequest{Prefix: "/", Check: apiv1.Check_CHECK_ALL, CheckOnly: []string{api.ServicesPrefix}}
	_, _ = env.Agent.CheckedEntries(ctx, request, func(g *apiv1.Gaps) error { // it ends before the first entry
		gaps = g
		return err
	}, func(*apiv1.Entry) error { return err })
	if gaps != nil && complete(gaps) == nil {
		return versions, nil
	}
	return nil, api.ErrorOf(err).WithHint("add the rule `NAME %s rw` with `syncagent acl edit`; for a preview, `read` is enough", api.ServicesPrefix)
}

// Lost returns the services of the group that a host leaves, except those that it has from its next groups.
func (all Outlines) Lost(d Departure) []Outline {
	return slices.DeleteFunc(slices.Clone(all[d.Group]), func(o Outline) bool {
		return slices.ContainsFunc(d.Next, func(group string) bool { return slices.ContainsFunc(all[group], o.hasFilesOf) })
	})
}

// ContinuedBy returns the services that another file has too, in the same groups and with the same needs.
func (all Outlines) ContinuedBy(next Outlines) Outlines {
	continued := Outlines{}
	for group, outlines := range all {
		continued[group] = slices.DeleteFunc(slices.Clone(outlines), func(o Outline) bool {
			return !slices.ContainsFunc(next[group], func(n Outline) bool { return n.kind == o.kind && n.from == o.from && n.use == o.use })
		})
	}
	return continued
}

// EndsLike reports whether these groups have a service of the same kind as this one that is not among those that stay.
func (all Outlines) EndsLike(like Outline, groups []string, staying Outlines) bool {
	return slices.ContainsFunc(groups, func(group string) bool {
		return slices.ContainsFunc(all[group], func(o Outline) bool { return o.kind == like.kind && !slices.Contains(staying[group], o) })
	})
}

// Departure is a member that leaves a group.
type Departure struct {
	Host  acl.Identity
	Group string
	Next  []string // its groups afterwards
}

// Departures returns those that another policy would cause, whether or not the hosts stay members.
func Departures(now *inforce.Policy, next *acl.File) (all []Departure) {
	named := map[record.PublicKey][]string{}
	for _, h := range membersOf(next, now.Member) {
		named[h.Key] = h.Groups
	}
	invitedTo := map[string][]string{} // by the group that the same invitations have now
	for _, i := range next.Invitations() {
		if before, known := now.File.Invitation(i.Key); known {
			invitedTo[before.Group] = append(invitedTo[before.Group], i.Group)
		}
	}
	for _, h := range HostsOf(now) {
		present := slices.Compact(slices.Sorted(slices.Values(h.Groups)))
		groups, isNamed := named[h.Key]
		if !isNamed {
			for _, group := range present {
				groups = append(groups, invitedTo[group]...)
			}
		}
		for _, group := range present {
			if !slices.Contains(groups, group) {
				all = append(all, Departure{h.Identity, group, groups})
			}
		}
	}
	return all
}
