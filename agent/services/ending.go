//go:build linux && !client

package services

import (
	"context"

	"syncagent/internal/text/printable"
)

// WarnOfExpiring names the files that some hosts remove or rewrite when they lose this service of a group.
func (o Outline) WarnOfExpiring(ctx context.Context, env *Env, group string, hosts []string) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	d := o.definitionIn(ctx, env, group)
	if d == nil {
		o.warnOfUnknownValues(env)
		return
	}
	has := Survey(ctx, env, d, hosts)
	if len(has.Expiring) > 0 {
		env.Log.Warn("these files have values with a TTL, and will be removed there: %s", printable.Some(has.Expiring))
	}
	if len(has.Shrinking) > 0 {
		env.Log.Warn("these files will lose their values with a TTL there, or be removed if the host may no longer read their template or values: %s",
			printable.Some(has.Shrinking))
	}
	if has.Unknown != "" && len(has.Expiring)+len(has.Shrinking) == 0 {
		o.warnOfUnknownValues(env)
	}
}

// definitionIn returns all settings of the service from the copy of a group; nil if they cannot be had.
func (o Outline) definitionIn(ctx context.Context, env *Env, group string) *Definition {
	e, err := env.Agent.Get(ctx, PathOf(group))
	if err != nil {
		return nil
	}
	signed, _ := ParseSigned(e.Value) // nil after an error, which has no services
	file, _ := signed.File()
	return keeperOf(file.Of(group), o.to)
}
