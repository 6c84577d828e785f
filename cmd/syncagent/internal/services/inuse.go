package services

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/inforce"
)

// This file tells other commands which services are published. It verifies and checks nothing, so the client can ask, too. Its answers
// are only for messages, and for refusals that an admin can override.

// Outline is what identifies a published service.
type Outline struct{ kind, name, from, to string }

// String returns a text such as "mirror certs (/certs/web -> /etc/ssl/web)".
func (o Outline) String() string {
	return strings.TrimSpace(o.kind+" "+o.name) + " (" + o.from + " -> " + o.to + ")"
}

func (o Outline) hasFilesOf(other Outline) bool {
	return o.kind == other.kind && o.from == other.from && o.to == other.to
}

// Outlines has the services of each group that has any.
type Outlines map[string][]Outline

// ReadOutlines returns the services that the store shows, as far as the caller can read them.
func ReadOutlines(ctx context.Context, env *cli.Env) Outlines {
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	all := Outlines{}
	for e, err := range env.Agent().List(ctx, api.ServicesPrefix, client.Values()) {
		if err != nil {
			break
		}
		s, err := ParseSigned(e.Value) // hosts have an alarm for a value that is not one
		if err == nil {
			all.add(path.Base(e.Path), s.Text)
		}
	}
	return all
}

// add takes the services of a group from a file.
func (all Outlines) add(group string, text []byte) {
	var groups map[string]struct {
		Mirrors   []struct{ Name, Prefix, Dir string }
		Templates []struct{ Name, Source, Destination string }
	}
	_ = yaml.Unmarshal(text, &groups) // what it cannot read has no services
	for _, m := range groups[group].Mirrors {
		all[group] = append(all[group], Outline{"mirror", m.Name, path.Clean(m.Prefix), path.Clean(m.Dir)})
	}
	for _, t := range groups[group].Templates {
		all[group] = append(all[group], Outline{"template", t.Name, t.Source, path.Clean(t.Destination)})
	}
}

// Lost returns the services of the group that a host leaves, except those that it has from its next groups.
func (all Outlines) Lost(d Departure) []Outline {
	return slices.DeleteFunc(slices.Clone(all[d.Group]), func(o Outline) bool {
		return slices.ContainsFunc(d.Next, func(group string) bool { return slices.ContainsFunc(all[group], o.hasFilesOf) })
	})
}

// InUse returns the groups of ReadOutlines.
func InUse(ctx context.Context, env *cli.Env) []string {
	return slices.Sorted(maps.Keys(ReadOutlines(ctx, env)))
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
