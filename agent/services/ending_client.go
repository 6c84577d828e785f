//go:build !linux || client

package services

import "context"

// WarnOfExpiring names the file that hosts may remove when they lose this service. The client cannot render a template to find out.
func (o Outline) WarnOfExpiring(_ context.Context, env *Env, _ string, _ []string) {
	o.warnOfUnknownValues(env)
}
