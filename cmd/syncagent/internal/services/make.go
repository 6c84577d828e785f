//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/cmd/syncagent/internal/userfile"
)

// Check is the check of the follower's mirror. It fails unless the mirrored file is verified, and this host can make its services.
func Check(ctx context.Context, env *cli.Env) error {
	return withHost(ctx, env, func(h *host) error {
		s, err := h.accept(publishedDir(), h.groups, false)
		if err == nil {
			_, err = runnable(s, h.groups)
		}
		h.Refusal = ""
		return h.refuse(err)
	})
}

// Make is the command of the follower's mirror. It makes the services of the mirrored file, and fails unless those work that differ from
// the file in force.
func Make(ctx context.Context, env *cli.Env) error {
	return withHost(ctx, env, func(h *host) error {
		inForce := remembered(h.InForce)
		s, err := h.accept(publishedDir(), h.groups, true)
		if err == nil && s != nil {
			return h.refuse(h.try(ctx, s, inForce))
		}
		if inForce == nil && h.Target != nil {
			// The first file has failed, and there is nothing to go back to. A new host may only lack a package yet. So its services
			// stay, and this failure makes the mirror try again.
			return cmp.Or(h.refuse(err), errors.New("no services have worked on this host yet"))
		}
		h.Target, h.TargetFor = h.InForce, h.InForceFor
		return errors.Join(h.refuse(err), h.follow(ctx, true))
	})
}

// refuse notes why a file is refused, if it is.
func (h *host) refuse(err error) error {
	if f, ok := errors.AsType[*failure](err); ok {
		h.Refusal = f.brief
	} else if err != nil {
		h.Refusal = oneLine(err)
	}
	return err
}

// runnable returns the services that a file has for these groups, or why one of them cannot run here.
func runnable(s *Signed, groups []string) ([]Definition, error) {
	all, err := s.For(groups)
	for _, d := range all {
		if why := d.closed(); why != "" {
			err = cmp.Or(err, fmt.Errorf("%s: %s", &d, why))
		}
	}
	return all, err
}

// try makes the services of a verified file. It is in force if they work.
func (h *host) try(ctx context.Context, s, inForce *Signed) error {
	groups := slices.DeleteFunc(slices.Clone(h.groups), func(g string) bool { return len(userfile.Existing(filepath.Join(publishedDir(), g))) == 0 })
	all, err := runnable(s, groups)
	if err != nil {
		return err
	}
	if s.Same(inForce) { // the copy of a group that the host has left stays, so its return is no change for the mirror
		groups = slices.Compact(slices.Sorted(slices.Values(append(groups, h.InForceFor...))))
	}
	h.Target, h.TargetFor = s.Encode(), groups
	if err := h.save(); err != nil { // before any unit changes
		return err
	}
	if err := h.follow(ctx, true); err != nil {
		return err
	}
	all, _, err = h.withoutClashes(all)
	if err != nil {
		return err
	}
	before, _ := inForce.For(h.groupsAmong(h.InForceFor)) // after an error all count as new
	if err := prove(ctx, h.env, before, all); err != nil {
		return err
	}
	h.InForce, h.InForceFor = h.Target, h.TargetFor
	return nil
}

// groupsAmong returns those of the groups that this host is in.
func (h *host) groupsAmong(groups []string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(g string) bool { return !slices.Contains(h.groups, g) })
}

// follow makes the units equal to the target, and notes what keeps them from it. With startAll it also starts unchanged ones, in case a
// crash came between their settings and their start.
func (h *host) follow(ctx context.Context, startAll bool) error {
	target := remembered(h.Target)
	var clashes []string
	all, err := target.For(h.groupsAmong(h.TargetFor))
	if err == nil {
		all, clashes, err = h.withoutClashes(all)
	}
	if err == nil && target != nil {
		err = h.makeUnits(ctx, all, startAll)
	}
	reasons := slices.Concat(clashes, h.hiddenCopies(ctx))
	for _, problem := range []error{err, h.doubt} {
		if problem != nil {
			reasons = append(reasons, oneLine(problem))
		}
	}
	if target != nil && target.Verify(h.network, h.admins) != nil {
		reasons = append(reasons, "the services were signed by a key that is no admin any more, so new hosts refuse them: run `syncagent services apply` again")
	}
	h.NotRun = strings.Join(reasons, "; ")
	return err
}

// withoutClashes leaves out the definitions that collide with what was set up by hand, and says which.
func (h *host) withoutClashes(all []Definition) (rest []Definition, clashes []string, err error) {
	present, err := unit.ReadAll()
	if err != nil {
		return nil, nil, err
	}
	byHand := map[unit.Service]string{}
	for _, s := range present {
		if !s.OfGroup {
			s.To = filepath.Clean(s.To)
			byHand[s] = s.Unit() + ", which was made by hand"
		}
	}
	for i := range h.cfg.Mirrors {
		byHand[unit.Service{Kind: unit.Mirror, To: filepath.Clean(h.cfg.Mirrors[i].Dir)}] = "a mirror in " + h.cfg.File
	}
	for i := range h.cfg.Templates {
		byHand[unit.Service{Kind: unit.Render, To: filepath.Clean(h.cfg.Templates[i].Destination)}] = "a template in " + h.cfg.File
	}
	for _, d := range all {
		known := len(clashes)
		for other, what := range byHand {
			if collide(&d.Service, &other) {
				clashes = append(clashes, fmt.Sprintf("%s does not run: it clashes with %s", &d, what))
			}
		}
		if len(clashes) == known {
			rest = append(rest, d)
		}
	}
	slices.Sort(clashes)
	return rest, clashes, nil
}
