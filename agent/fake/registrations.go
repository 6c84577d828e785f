package fake

import (
	"context"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// NoRegistrations is the registry of a host that has none.
type NoRegistrations struct{}

// Status returns nothing.
func (NoRegistrations) Status() []*apiv1.Registration { return nil }

// Declare does nothing.
func (NoRegistrations) Declare(context.Context, []*apiv1.RegistrationEntry, bool) ([]*apiv1.Registration, error) {
	return nil, nil
}

// Beat renews nothing.
func (NoRegistrations) Beat(context.Context, string, string, bool) bool { return false }

// Pause does nothing.
func (NoRegistrations) Pause(context.Context, []string) error { return nil }

// Resume does nothing.
func (NoRegistrations) Resume(context.Context, []string) error { return nil }

// Shutdown does nothing.
func (NoRegistrations) Shutdown(context.Context) error { return nil }

// AwaitResume returns at once.
func (NoRegistrations) AwaitResume(context.Context, string, time.Duration, bool) bool { return false }
