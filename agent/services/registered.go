package services

import (
	"context"
	"path"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

const kindRegistration = "registration"

// IsRegistration reports whether the outline is that of a registration.
func (o Outline) IsRegistration() bool { return o.kind == kindRegistration }

// Registered returns the values that some hosts have written for this registration: the peer ID of the author, by path. Hosts has their
// names in the policy.
func (o Outline) Registered(ctx context.Context, env *Env, hosts map[record.PublicKey]string) (map[string]string, error) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	fixed, _, _ := strings.Cut(o.from, "{")
	found := map[string]string{}
	for key, name := range hosts {
		anyAddress := strings.ReplaceAll(selfpath.Expand(o.from, name), "{address}", selfpath.Word)
		prefix := anyAddress
		if selfpath.In(anyAddress) {
			prefix = path.Dir(fixed + "x")
		}
		for e, err := range env.Agent.ListAll(ctx, prefix) {
			if err != nil {
				return found, err
			}
			if e.Author == key.String() && selfpath.Matches(anyAddress, e.Path) {
				found[e.Path] = e.Author
			}
		}
	}
	return found, nil
}
