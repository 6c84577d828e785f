//go:build !linux || client

package services

import (
	"context"

	"syncagent/cmd/syncagent/internal/cli"
)

// WarnOfExpiring names the file that hosts may remove when they lose this service. The client cannot render a template to find out.
func (o Outline) WarnOfExpiring(_ context.Context, env *cli.Env, _ string, _ []string) {
	o.warnOfUnknownValues(env)
}
