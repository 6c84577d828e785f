package mirrorcmd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
)

// claim is what a service is going to keep.
type claim struct {
	path      string
	directory bool // else it is one file, which shares its directory
	grows     bool // the service exists, and has had only one file there

	lacksValues bool // the file is that of a template whose values this host does not have yet

	// fault returns why the service cannot work, as far as that shows without the agent.
	fault func() error
}

// check refuses a claim that would halt another mirror, now or at its next start. Known are the mirrors in the status of the agent, which
// may be down.
func (c claim) check(ctx context.Context, env *cli.Env, s *unit.Service, host *hostName, known []*apiv1.Mirror) error {
	if err := checkUnclaimed(known, c.path); err != nil {
		return err
	}
	services, _ := unit.ReadAll() // without root, the next step fails
	for _, other := range services {
		if other.Unit() == s.Unit() {
			continue
		}
		other.To = host.expand(other.To)
		if c.competes(ctx, s, &other.Service) {
			return api.Errorf(api.CodeInUse, "%s already has the service %s", c.path, other.Unit()).
				WithHint("to change that service, use its name; or run this first: syncagent services remove %s", shell.Quote(other.Unit()))
		}
		if dir := directoryOf(&other.Service); c.encloses(dir) {
			return c.halts(dir).WithHint("mirror single files or other subdirectories there, or run this first: syncagent services remove %s\n%s",
				shell.Quote(other.Unit()), hintSharing)
		}
	}
	var dirs []string
	for _, m := range known {
		if c.encloses(m.GetDir()) && mirror.ClaimAt(m.GetDir()) == mirror.ClaimsDirectory { // else it is a file, or lies in a container
			dirs = append(dirs, m.GetDir())
		}
	}
	if cfg, err := env.LoadConfig(nil); err == nil {
		for i := range cfg.Mirrors {
			dirs = append(dirs, host.expand(cfg.Mirrors[i].Dir)) // empty for a single file
		}
	}
	for _, dir := range dirs {
		if c.encloses(dir) {
			return c.halts(dir).WithHint("mirror single files or other subdirectories there, or end that mirror first\n%s", hintSharing)
		}
	}
	return nil
}

// competes reports whether s could take the place of another service at the next boot. The marker keeps out only a mirror of another prefix.
func (c claim) competes(ctx context.Context, s, other *unit.Service) bool {
	otherPrefix := s.Kind == unit.Mirror && other.Kind == unit.Mirror && s.From != other.From
	if filepath.Clean(other.To) != c.path || otherPrefix && mirror.ClaimAt(c.path) != mirror.Unclaimed {
		return false
	}
	if c.directory && directoryOf(other) == "" { // it only names the directory for its file
		return false
	}
	_, disabled := systemd.Ctl(ctx, "--quiet", "is-enabled", other.Unit())
	return disabled == nil
}

func (c claim) halts(dir string) *api.Error {
	return api.Errorf(api.CodeInUse, "a mirror of %s would halt the mirror of %s, which lies in it", c.path, dir)
}

// encloses reports whether a directory, which may be empty, lies below the claim.
func (c claim) encloses(dir string) bool {
	return c.directory && dir != "" && (strings.HasPrefix(filepath.Clean(dir), c.path+"/") || strings.HasPrefix(resolved(dir), resolved(c.path)+"/"))
}

// resolved returns a path without its links, if it exists.
func resolved(name string) string {
	if behind, err := filepath.EvalSymlinks(name); err == nil {
		return behind
	}
	return filepath.Clean(name)
}

// directoryOf returns the directory that a service has for itself; empty if it shares one, or if only the store could tell.
func directoryOf(s *unit.Service) string {
	if s.Kind != unit.Mirror {
		return ""
	}
	for _, target := range s.Reported() {
		switch mirror.ClaimAt(target) {
		case mirror.ClaimsDirectory:
			return target
		case mirror.ClaimsFile:
			return ""
		}
	}
	info, err := os.Stat(s.To) // it has not run yet
	if err == nil && info.IsDir() || errors.Is(err, fs.ErrNotExist) && filepath.Base(s.To) != path.Base(s.From) {
		return s.To
	}
	return ""
}

// checkUnclaimed returns an error if one of the running mirrors keeps target. A second one would wait for its lock, and could take
// its place after a reboot.
func checkUnclaimed(mirrors []*apiv1.Mirror, target string) error {
	for _, m := range mirrors {
		state := mirror.State(m.GetState())
		idle := state == "gone" || state == "paused" || state == mirror.StateFailing
		if idle || filepath.Base(m.GetDir()) != filepath.Base(target) || resolved(m.GetDir()) != resolved(target) {
			continue
		}
		if m.GetMode() == api.ModeTemplate {
			return api.Errorf(api.CodeInUse, "another template already writes %s", target).
				WithHint("to change a service, use its name: `syncagent services` lists them")
		}
		return api.Errorf(api.CodeInUse, "%s already has a mirror, of %s", target, m.GetPrefix()).
			WithHint("a directory or file has one mirror, but single files in mode pull share their directory\n" +
				"to change a service, use its name: `syncagent services` lists them")
	}
	return nil
}
