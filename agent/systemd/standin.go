package systemd

import "context"

// StandIn takes the place of systemctl in a simulation, whose services are goroutines in virtual time. It returns what systemctl prints.
type StandIn func(args []string) string

type standInKey struct{}

// WithStandIn returns a context under which this package calls a function and does not run systemctl.
func WithStandIn(ctx context.Context, s StandIn) context.Context {
	return context.WithValue(ctx, standInKey{}, s)
}
