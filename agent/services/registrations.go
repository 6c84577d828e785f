//go:build linux && !client

package services

import (
	"cmp"
	"context"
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
// their probes itself, as root. A new or changed one is a part of the trial. A failing probe only says that a host is not healthy,
// so it refuses a file only if the probe that it replaces passes there.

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

// untriedRegistration is a new or changed entry.
type untriedRegistration struct {
	spec.Registration
	old    *spec.Registration // that it replaces; nil: it is new
	passed bool               // its probe has just passed in the trial
}

// untriedRegistrations returns those that a file adds or changes for these groups. A host that comes late tries none: it is normal for its
// application to start later, and it raises an alarm until then.
func (h *host) untriedRegistrations(s *Signed, groups []string) []untriedRegistration {
	if h.comesLateTo(s) {
		return nil
	}
	file, _ := s.File() // runnable has parsed it
	return untriedAmong(file.RegistrationsOf(groups...), h.registrations())
}

func untriedAmong(next, inForce []spec.Registration) (all []untriedRegistration) {
	for _, r := range next {
		if registration.Has(inForce, &r) {
			continue
		}
		u := untriedRegistration{Registration: r}
		i := slices.IndexFunc(inForce, func(old spec.Registration) bool { return old.Title() == r.Title() })
		if i < 0 {
			i = slices.IndexFunc(inForce, func(old spec.Registration) bool { return old.Path == r.Path })
		}
		if i >= 0 {
			u.old = &inForce[i]
		}
		all = append(all, u)
	}
	return all
}

// proveRegistrations returns an error if one of them would take this host out of a list, or could not be written although the entry
// before it could. It writes nothing, and notes whose probes have passed.
func proveRegistrations(ctx context.Context, env *Env, all []untriedRegistration) error {
	for i := range all {
		u := &all[i]
		state, err := dryRun(ctx, env, &u.Registration)
		switch {
		case err != nil:
		case state == nil || state.GetPaused():
		case state.GetError() != "":
			err = u.judgeFault(ctx, env, state.GetError())
		default:
			err = u.judgeProbe(ctx, probePatience)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// dryRun returns the state that the agent would give an entry, or nil if it clashes with one of the configuration.
func dryRun(ctx context.Context, env *Env, r *spec.Registration) (*apiv1.Registration, error) {
	request := &apiv1.DeclareRequest{Entries: registration.Messages([]spec.Registration{*r}), DryRun: true}
	answer, err := ask(ctx, env, env.Agent.Registrations.Declare, request)
	if err != nil {
		return nil, hidden("the agent does not take the registrations", err)
	}
	return cmp.Or(answer.GetRegistrations()...), nil
}

// judgeFault returns the refusal for an entry that cannot be written, unless the old one cannot be written either.
func (u *untriedRegistration) judgeFault(ctx context.Context, env *Env, fault string) error {
	if u.old != nil {
		before, err := dryRun(ctx, env, u.old)
		if err != nil || before.GetError() != "" {
			return err
		}
	}
	return &failure{brief: fmt.Sprintf("registration %s: %s", u.Title(), fault)}
}

// judgeProbe runs the probe, and returns a refusal if it has changed and keeps failing while the old one passes.
func (u *untriedRegistration) judgeProbe(ctx context.Context, patience time.Duration) error {
	compared := u.changesProbe()
	expected := u.old == nil && !u.ProbeSelectsRole // `--wait` promises the value of a healthy host
	if !compared && !expected {
		patience = 0
	}
	output, err := awaitProbe(ctx, &u.Registration, patience)
	u.passed = err == nil
	if u.passed || !compared || !passes(ctx, u.old) {
		return ctx.Err()
	}
	return &failure{brief: fmt.Sprintf("registration %s: %v, while the probe before it passes", u.Title(), err), detail: string(output)}
}

// changesProbe reports whether the probe differs from an old one that can be compared with it. One that begins to select a role is meant
// to fail on healthy hosts.
func (u *untriedRegistration) changesProbe() bool {
	if u.old == nil || (u.ProbeSelectsRole && !u.old.ProbeSelectsRole) {
		return false
	}
	return !slices.Equal(u.Probe, u.old.Probe) || u.Network != u.old.Network || u.ProbeTimeout() < u.old.ProbeTimeout()
}

func passes(ctx context.Context, r *spec.Registration) bool {
	_, err := registration.Probe(ctx, r)
	return err == nil
}

func awaitProbe(ctx context.Context, r *spec.Registration, patience time.Duration) (output []byte, err error) {
	for end := time.Now().Add(patience); ; {
		output, err = registration.Probe(ctx, r)
		if err == nil || !time.Now().Before(end) || !pause.For(ctx, time.Second) {
			return output, err
		}
	}
}

// beat reports a probe to the agent. If that fails, the agent is down, or raises an alarm for the missing beats.
func beat(ctx context.Context, env *Env, name, failure string) (renewed bool) {
	answer, _ := ask(ctx, env, env.Agent.Registrations.Beat, &apiv1.BeatRequest{Name: name, Failure: failure})
	return answer.GetRenewed()
}

// awaitResume reports whether the probe of a heartbeat has fallen due early within limit.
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
