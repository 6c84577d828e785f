//go:build linux && !client

package services

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/registration"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
)

// A registration has no unit and no files. The follower declares those of the file in force to the agent, which writes them, and runs
// their probes itself, as root. A new or changed one is a part of the trial, so a bad probe stops at the first host.

// probePatience is how long a probe may keep failing in a trial. The application may just have been restarted.
const probePatience = 10 * time.Second

// RegistrationsOf returns the registrations of some groups as they are written, each once.
func (f *File) RegistrationsOf(groups ...string) (all []spec.Registration) {
	for i := range f.groups {
		for _, r := range f.groups[i].Registrations {
			if slices.Contains(groups, f.groups[i].Name) && !registration.Has(all, &r) {
				all = append(all, r)
			}
		}
	}
	return all
}

// checkRegistrations returns an error if the registrations of these groups cannot be on one host.
func (f *File) checkRegistrations(groups []string) error {
	all := f.RegistrationsOf(groups...)
	if len(all) > spec.MaxRegistrations {
		return fmt.Errorf("%d registrations, the limit is %d", len(all), spec.MaxRegistrations)
	}
	for i, r := range all {
		if slices.ContainsFunc(all[:i], func(other spec.Registration) bool { return other.Title() == r.Title() || other.Path == r.Path }) {
			return fmt.Errorf("two groups have different registrations with the name or path of %s", r.Title())
		}
	}
	return nil
}

// RegistrationChange is what happens to one registration.
type RegistrationChange struct {
	Change
	Path string            // as the entry has it
	Diff []spec.Difference // also of one that is added or removed
}

// CompareRegistrations returns the changes that lead from one list of registrations to another.
func CompareRegistrations(before, after []spec.Registration) (changes []RegistrationChange) {
	add := func(verb string, named, old, next *spec.Registration) {
		c := RegistrationChange{Change{Verb: verb, Service: kindRegistration + " " + named.Title()}, named.Path, spec.Diff(old, next)}
		for _, differs := range c.Diff {
			if verb == "change" {
				c.Settings = append(c.Settings, differs.Key)
			}
		}
		if len(c.Diff) > 0 {
			changes = append(changes, c)
		}
	}
	for _, r := range after {
		i := slices.IndexFunc(before, func(old spec.Registration) bool { return old.Title() == r.Title() })
		if i < 0 {
			add("add", &r, &spec.Registration{}, &r)
		} else {
			add("change", &r, &before[i], &r)
		}
	}
	for _, r := range before {
		if !slices.ContainsFunc(after, func(next spec.Registration) bool { return next.Title() == r.Title() }) {
			add("remove", &r, &r, &spec.Registration{})
		}
	}
	return changes
}

// registrations returns those that have passed on this host, and that one of its present groups has.
func (h *host) registrations() []spec.Registration {
	file, _ := remembered(h.InForce).File() // it was parsed before it came into force
	present := file.RegistrationsOf(h.groups...)
	return slices.DeleteFunc(file.RegistrationsOf(h.InForceFor...), func(r spec.Registration) bool { return !registration.Has(present, &r) })
}

// declare gives the agent the registrations of this host. An error matters only if there are any.
func declare(ctx context.Context, env *Env, all []spec.Registration) error {
	_, err := ask(ctx, env, env.Agent.Registrations.Declare, &apiv1.DeclareRequest{Entries: registration.Messages(all)})
	if err != nil && len(all) > 0 {
		return hidden("the agent does not take the registrations", err)
	}
	return nil
}

// untriedRegistrations returns those that a file adds or changes for these groups. A host that comes late tries none: it is normal for its
// application to start later, and it raises an alarm until then.
func (h *host) untriedRegistrations(s *Signed, groups []string) []spec.Registration {
	if h.comesLateTo(s) {
		return nil
	}
	file, _ := s.File() // runnable has parsed it
	passed := h.registrations()
	return slices.DeleteFunc(file.RegistrationsOf(groups...), func(r spec.Registration) bool { return registration.Has(passed, &r) })
}

// proveRegistrations returns an error unless each of them could be written now, or is paused. It writes nothing.
func proveRegistrations(ctx context.Context, env *Env, all []spec.Registration) error {
	if len(all) == 0 {
		return nil
	}
	answer, err := ask(ctx, env, env.Agent.Registrations.Declare, &apiv1.DeclareRequest{Entries: registration.Messages(all), DryRun: true})
	if err != nil {
		return hidden("the agent does not take the registrations", err)
	}
	for _, found := range answer.GetRegistrations() {
		i := slices.IndexFunc(all, func(r spec.Registration) bool { return r.Title() == found.GetName() })
		var output []byte
		switch {
		case i < 0 || found.GetPaused():
		case found.GetError() != "":
			err = errors.New(found.GetError())
		default:
			output, err = awaitProbe(ctx, &all[i])
		}
		if err != nil {
			return &failure{brief: fmt.Sprintf("registration %s: %v", found.GetName(), err), detail: string(output)}
		}
	}
	return nil
}

func awaitProbe(ctx context.Context, r *spec.Registration) (output []byte, err error) {
	for end := time.Now().Add(probePatience); ; {
		output, err = registration.Probe(ctx, r)
		if err == nil || time.Now().After(end) || !pause.For(ctx, time.Second) {
			return output, err
		}
	}
}

// beat reports a probe to the agent. If that fails, the agent is down, or raises an alarm for the missing beats.
func beat(ctx context.Context, env *Env, name, failure string) (renewed bool) {
	answer, _ := ask(ctx, env, env.Agent.Registrations.Beat, &apiv1.BeatRequest{Name: name, Failure: failure})
	return answer.GetRenewed()
}

// awaitResume reports whether the pause of a heartbeat has ended within limit.
func awaitResume(ctx context.Context, env *Env, name string, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit+shortTimeout)
	defer cancel()
	answer, err := env.Agent.Registrations.AwaitResume(ctx, connect.NewRequest(&apiv1.AwaitResumeRequest{Name: name, Timeout: durationpb.New(limit)}))
	return err == nil && answer.Msg.GetResumed()
}

func newProbers(env *Env, log *slog.Logger) *registration.Probers {
	return &registration.Probers{
		Beat: func(ctx context.Context, name, failure string) bool { return beat(ctx, env, name, failure) },
		AwaitResume: func(ctx context.Context, name string, limit time.Duration) bool {
			return awaitResume(ctx, env, name, limit)
		},
		Log: log,
	}
}
