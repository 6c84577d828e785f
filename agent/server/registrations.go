package server

import (
	"context"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/internal/text/printable"
)

// Registry is what the API needs of a registration.Registry.
type Registry interface {
	Status() []*apiv1.Registration
	Declare(ctx context.Context, entries []*apiv1.RegistrationEntry, dryRun bool) ([]*apiv1.Registration, error)
	Beat(ctx context.Context, name, failure string, ofGroups bool) (renewed bool)
	AwaitResume(ctx context.Context, name string, limit time.Duration, ofGroups bool) (resumed bool)
	Pause(ctx context.Context, names []string) error
	Resume(ctx context.Context, names []string) error
	Shutdown(ctx context.Context) error
}

// registrations serves the calls of that name.
type registrations struct {
	registry Registry
	stop     context.Context // ends when the agent stops
}

// checkFollower refuses a caller that could get around its own limits, since the agent writes registrations with all its rights.
func checkFollower(ctx context.Context) error {
	if c := access.CallerOf(ctx); !c.Unrestricted() {
		return c.Denied("keep the registrations of the services file")
	}
	return nil
}

func (s registrations) Declare(ctx context.Context, r *connect.Request[apiv1.DeclareRequest]) (*connect.Response[apiv1.RegistrationsResponse], error) {
	if err := checkFollower(ctx); err != nil {
		return nil, err
	}
	list, err := s.registry.Declare(ctx, r.Msg.GetEntries(), r.Msg.GetDryRun())
	return kv.Respond(&apiv1.RegistrationsResponse{Registrations: list}, err)
}

func (s registrations) Beat(ctx context.Context, r *connect.Request[apiv1.BeatRequest]) (*connect.Response[apiv1.BeatResponse], error) {
	if err := checkFollower(ctx); err != nil {
		return nil, err
	}
	return kv.Respond(&apiv1.BeatResponse{Renewed: s.registry.Beat(ctx, r.Msg.GetName(), printable.Only(r.Msg.GetFailure()), true)}, nil)
}

func (s registrations) AwaitResume(ctx context.Context, r *connect.Request[apiv1.AwaitResumeRequest]) (*connect.Response[apiv1.AwaitResumeResponse], error) {
	if err := checkFollower(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stop, cancel)() // a waiting call would delay the stop
	resumed := s.registry.AwaitResume(ctx, r.Msg.GetName(), r.Msg.GetTimeout().AsDuration(), true)
	return kv.Respond(&apiv1.AwaitResumeResponse{Resumed: resumed}, nil)
}

func (s registrations) Pause(ctx context.Context, r *connect.Request[apiv1.PauseRequest]) (*connect.Response[apiv1.RegistrationsResponse], error) {
	if r.Msg.GetShutdown() {
		return s.respond(s.registry.Shutdown(ctx))
	}
	return s.respond(s.registry.Pause(ctx, r.Msg.GetNames()))
}

func (s registrations) Resume(ctx context.Context, r *connect.Request[apiv1.ResumeRequest]) (*connect.Response[apiv1.RegistrationsResponse], error) {
	return s.respond(s.registry.Resume(ctx, r.Msg.GetNames()))
}

func (s registrations) respond(err error) (*connect.Response[apiv1.RegistrationsResponse], error) {
	return kv.Respond(&apiv1.RegistrationsResponse{Registrations: s.registry.Status()}, err)
}
