package servicesedit

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
)

// runningFiles says which files the hosts run. After a refusal that is not the newest one, and a plan that began with the newest would
// leave out what the refused file had changed.
type runningFiles struct {
	newest *services.Signed
	hosts  []services.Host
	known  map[string]*services.Signed // by peer ID, of the hosts that follow and answer; nil: the host runs none
	apart  map[string]bool             // the peer IDs of the hosts that have said that they do not follow

	faulty  bool // a host reports a fault with the last file of one of its groups, or the hosts could not be asked
	refused bool // a host has not got as far as that file, because of a fault
}

// askRunning asks the hosts of each group about its files, the newest first, until each has one of them.
func askRunning(ctx context.Context, env *cli.Env, policy *cli.Policy, p published) runningFiles {
	r := runningFiles{newest: p.newest, hosts: services.HostsOf(policy), known: map[string]*services.Signed{}, apart: map[string]bool{}}
	for _, group := range p.groups {
		for i, file := range p.copies[group].History {
			r.newest = cmp.Or(r.newest, file.Signed) // after a handover, no present admin has signed one yet
			if !r.ask(ctx, env, group, file, i == 0) {
				break
			}
		}
	}
	return r
}

// ask notes the hosts that have got as far as a file, and reports whether others are behind it.
func (r *runningFiles) ask(ctx context.Context, env *cli.Env, group string, file services.Version, last bool) (behind bool) {
	question := &apiv1.WaitRequest{
		Path: services.PathOf(group), Version: file.Version, Stage: apiv1.Stage_STAGE_MIRRORED, Connected: true, Timeout: durationpb.New(time.Second),
	}
	answer, err := cli.Ask(ctx, env, env.Agent().KV.Wait, question)
	if err != nil {
		env.Warn("cannot tell which services file the hosts of %s run, so the plan may be incomplete: %v", group, err)
		r.faulty = true
	}
	inGroup := map[string]bool{} // other hosts have no use for its file, even if they follow
	for _, h := range r.hosts {
		inGroup[h.Key.String()] = slices.Contains(h.Groups, group)
	}
	for _, h := range answer.GetHosts() {
		if inGroup[h.GetPeerId()] {
			r.apart[h.GetPeerId()] = h.GetUnmirrored() && r.known[h.GetPeerId()] == nil
		}
		if last && !h.GetUnmirrored() && h.GetStage() >= apiv1.Stage_STAGE_STORED && h.GetError() != "" {
			r.faulty = true
			r.refused = r.refused || h.GetStage() < apiv1.Stage_STAGE_MIRRORED
		}
		switch {
		case h.GetUnmirrored(), h.GetStage() < apiv1.Stage_STAGE_STORED, r.known[h.GetPeerId()] != nil:
		case h.GetStage() >= apiv1.Stage_STAGE_MIRRORED:
			r.known[h.GetPeerId()] = file.Signed
		default:
			r.known[h.GetPeerId()], behind = nil, true
		}
	}
	return behind
}

// accepted returns the newest file that the hosts have not refused, or nil. A new host that cannot start what the others run has no say.
func (r *runningFiles) accepted() (file *services.Signed) {
	if !r.refused {
		return r.newest
	}
	runsNewest := false
	for _, s := range r.known {
		switch {
		case s == nil:
		case s.Same(r.newest):
			runsNewest = true
		case file == nil || s.Serial > file.Serial:
			file = s
		}
	}
	if file == nil && runsNewest {
		return r.newest
	}
	return file
}

// on returns the file that a host runs, as far as that is known.
func (r *runningFiles) on(h services.Host) *services.Signed {
	if s, known := r.known[h.Key.String()]; known {
		return s
	}
	return r.newest
}

// of returns the files that the hosts of a group run. If none of them has said, that is the newest one.
func (r *runningFiles) of(group string) (files []*services.Signed) {
	for _, h := range r.hosts {
		s, known := r.known[h.Key.String()]
		listed := slices.ContainsFunc(files, func(other *services.Signed) bool { return other == s || other.Same(s) })
		if known && !listed && slices.Contains(h.Groups, group) {
			files = append(files, s)
		}
	}
	if len(files) == 0 {
		return []*services.Signed{r.newest}
	}
	return files
}
