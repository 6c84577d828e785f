//go:build linux && !client

package cli

import (
	"context"
	"errors"
	"io/fs"

	"syncagent/agent/services"
)

// WaitForServicesUsage describes the flag --wait of the commands that call EnableServices.
const WaitForServicesUsage = "return when the services have their files and their commands have run; fail after --timeout (2m)"

// EnableServices lets this host follow the services of its groups. With wait it returns when they are ready.
func (env *Env) EnableServices(ctx context.Context, wait bool) error {
	_, err := env.LoadConfig(nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // dialling would only warn of it
		return err
	}
	s := env.Services()
	if err := services.Enable(ctx, s); err != nil {
		return err
	}
	if !wait {
		services.AwaitFollower(ctx, s)
		return nil
	}
	if err := services.RetryNow(ctx); err != nil {
		return err
	}
	bar := env.NewProgress("waiting for the services", "")
	defer bar.End()
	s.Log = besideProgress{env, bar}
	return services.AwaitServices(ctx, s)
}

// besideProgress clears a progress line before each message.
type besideProgress struct {
	env *Env
	bar *Progress
}

// Note implements services.Logger.
func (b besideProgress) Note(format string, args ...any) {
	b.bar.Clear()
	b.env.Note(format, args...)
}

// Warn implements services.Logger.
func (b besideProgress) Warn(format string, args ...any) {
	b.bar.Clear()
	b.env.Warn(format, args...)
}
