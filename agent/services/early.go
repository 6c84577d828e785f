//go:build linux && !client

package services

import (
	"context"
	"log/slog"
	"slices"

	"syncagent/agent/api"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// A host registers only when its services have passed their trial. But these may need the very list that it is to fill, as on a
// balancer that replaces the last backend. So a host that comes late begins such a registration before the trial.

// registerEarly does that for the trial of these services, and probes until stop is called. If the trial fails, the follower's next
// look ends the registrations.
func (h *host) registerEarly(ctx context.Context, s *Signed, groups []string, all []Definition) (stop func()) {
	early := h.earlyRegistrations(ctx, s, groups, all)
	probers := newProbers(h.env, slog.New(slog.DiscardHandler)) // the agent raises an alarm for a probe that fails
	if len(early) > 0 && declare(ctx, h.env, slices.Concat(h.registrations(), early)) == nil {
		probers.Set(ctx, early)
	}
	return probers.Stop
}

// earlyRegistrations returns the new registrations of a late host whose values one of its new services lacks.
func (h *host) earlyRegistrations(ctx context.Context, s *Signed, groups []string, all []Definition) (early []spec.Registration) {
	file, _ := s.File() // runnable has parsed it
	next, inForce := file.RegistrationsOf(groups...), h.registrations()
	next = slices.DeleteFunc(next, func(r spec.Registration) bool {
		return slices.ContainsFunc(inForce, func(old spec.Registration) bool { return old.Title() == r.Title() || old.Path == r.Path })
	})
	if len(next) == 0 || !h.comesLateTo(s) {
		return nil
	}
	var lacked []string
	for _, d := range without(all, h.Services) {
		lacked = append(lacked, d.awaited(ctx, h.env)...)
	}
	for _, r := range next {
		if slices.ContainsFunc(lacked, func(at string) bool { return record.Overlap(fixedPart(r.Path), at) }) {
			early = append(early, r)
		}
	}
	return early
}

// awaited returns the paths and prefixes at which a service reads, and finds no value.
func (d *Definition) awaited(ctx context.Context, env *Env) []string {
	if d.Publishes() {
		return nil
	}
	if d.Prefix() != "/" && api.CodeOf(d.tryRead(ctx, env)) == api.CodeDenied { // so is an empty prefix, if the rights begin further down
		return []string{d.Prefix()}
	}
	missing, empty := d.lackedValues(ctx, env)
	return slices.Concat(missing, empty)
}
