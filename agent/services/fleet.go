package services

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
)

// NotRunning says, by peer ID, why hosts do not run the published services of their groups. Other hosts have timeout to answer; with
// zero, the agent chooses. If the file of a group is unreadable, it returns that error with the answers for the other groups.
func NotRunning(ctx context.Context, env *Env, timeout time.Duration) (map[string]string, error) {
	published, unread := ReadOutlines(ctx, env)
	if code := api.CodeOf(unread); code == api.CodeDenied || code == api.CodeNoPolicy { // normal where no services file is used
		unread = nil
	}
	why, groups := map[string]string{}, slices.Sorted(maps.Keys(published))
	if len(groups) == 0 {
		return why, unread
	}
	var paths []string
	for _, group := range groups {
		paths = append(paths, PathOf(group))
	}
	policy, err := env.policy(ctx, paths...)
	if err != nil {
		return nil, err
	}
	question := &apiv1.RolloutRequest{Path: api.ServicesPrefix}
	if timeout != 0 {
		question.Timeout = durationpb.New(timeout)
	}
	patient := *env
	patient.Timeout = timeout + shortTimeout
	answer, err := ask(ctx, &patient, env.Agent.KV.Rollout, question)
	if err != nil {
		return nil, err
	}
	progress := map[string]*apiv1.HostProgress{}
	for _, p := range answer.GetHosts() {
		progress[p.GetPeerId()] = p
	}
	for _, h := range HostsOf(policy) {
		id := h.Key.String()
		i := slices.IndexFunc(h.Groups, func(g string) bool { return slices.Contains(groups, g) })
		switch p := progress[id]; {
		case i < 0:
		case !policy.May(h.Key, acl.Read, PathOf(h.Groups[i])):
			why[id] = "it may not read the services of " + h.Groups[i] + ": `syncagent services apply` adds the rule"
		case p.GetUnmirrored():
			why[id] = "it does not follow the services of " + h.Groups[i] + ": run `syncagent services enable` there"
		case p.GetStage() != apiv1.Stage_STAGE_TRIGGERED:
			why[id] = "it does not run the newest services: " + cmp.Or(p.GetError(), p.GetWaiting(), "they are on their way")
		}
	}
	return why, unread
}

// Host is a member of the network with its groups.
type Host struct {
	acl.Identity
	Groups []string
}

// HostsOf returns the members by the policy in force, in its order.
func HostsOf(policy *inforce.Policy) []Host { return membersOf(policy.All, policy.Member) }

func membersOf(policy *acl.File, member func(record.PublicKey) bool) (hosts []Host) {
	groups := map[string][]string{}
	for _, g := range policy.Groups {
		for _, alias := range g.Members {
			groups[alias] = append(groups[alias], g.Name)
		}
	}
	for _, id := range policy.Identities {
		if member(id.Key) {
			hosts = append(hosts, Host{id, groups[id.Alias]})
		}
	}
	return hosts
}
