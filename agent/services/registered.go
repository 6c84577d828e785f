package services

import (
	"context"
	"path"
	"regexp"
	"strings"

	"syncagent/internal/selfpath"
	"syncagent/sync/spec"
)

// IsRegistration reports whether the outline is that of a registration.
func (o Outline) IsRegistration() bool { return o.kind == kindRegistration }

// Registered returns the values that some hosts have written for this registration: the peer ID of the author, by path. Names has their
// names in the policy, by peer ID.
func (o Outline) Registered(ctx context.Context, env *Env, names map[string]string) (map[string]string, error) {
	ctx, cancel := env.withTimeout(ctx)
	defer cancel()
	fixed, _, _ := strings.Cut(o.from, "{")
	found := map[string]string{}
	for e, err := range env.Agent.ListAll(ctx, path.Dir(fixed+"x")) {
		if err != nil {
			return found, err
		}
		if name := names[e.Author]; name != "" && o.isPathOf(name, e.Path) {
			found[e.Path] = e.Author
		}
	}
	return found, nil
}

// anyAddress matches what {address} can stand for.
const anyAddress = `(\d+\.\d+\.\d+\.\d+|\[?[0-9a-f]*:[0-9a-f]*:[0-9a-f:]*\]?)`

// isPathOf reports whether the host with this name may write this registration at a path.
func (o Outline) isPathOf(name, at string) bool {
	own := selfpath.Expand(spec.Unescaped(o.from), name)
	if fixed, _, _ := strings.Cut(own, "{"); !strings.HasPrefix(at, fixed) {
		return false
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(own), regexp.QuoteMeta("{address}"), anyAddress)
	matches, _ := regexp.MatchString("^"+pattern+"$", at) // invalid UTF-8 matches nothing
	return matches
}
