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
	"time"

	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
	"syncagent/sync/spec"
)

// Check is the check of the follower's mirror. It fails unless the mirrored file is verified, and this host can make its services.
//
// If the host has just entered a group, the mirror does not take that group's copy yet. Check then waits: the follower ends it, and starts
// a mirror that brings all copies as one change.
func Check(ctx context.Context, env *Env) error {
	for {
		behind := false
		err := withHost(ctx, env, func(h *host) error {
			taken, _ := readState[followed](followedFile) // unknown after an error
			behind = taken.Groups != nil && len(h.groupsAmong(taken.Groups)) < len(h.groups)
			if behind {
				return nil
			}
			s, _, err := h.accept(publishedDir(), h.groups, false)
			if err == nil {
				_, err = h.runnable(ctx, s, h.groups)
			}
			h.Refusal = ""
			return h.refuse(err)
		})
		if !behind {
			return err
		}
		if !pause.For(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

// Make is the command of the follower's mirror. It changes the services to those of the mirrored file, or fails and leaves the host as
// it was. It has to wait for a restart lock only if something has changed since the gate has looked.
func Make(ctx context.Context, env *Env) error {
	for {
		err := makeOnce(ctx, env)
		if !isWait(err) || !pause.For(ctx, lockInterval) {
			return err
		}
	}
}

func makeOnce(ctx context.Context, env *Env) error {
	return withHost(ctx, env, func(h *host) error {
		if c, inPlace := h.confirmedInPlace(); inPlace {
			return h.force(ctx, c)
		}
		return h.takePublished(ctx)
	})
}

// takePublished tries the mirrored file, unless it is in force.
func (h *host) takePublished(ctx context.Context) error {
	inForce := remembered(h.InForce)
	s, groups, err := h.accept(publishedDir(), h.groups, true)
	enters := slices.ContainsFunc(groups, func(g string) bool { return !slices.Contains(h.InForceFor, g) })
	if s != nil && (enters || !s.Same(inForce)) {
		return h.refuse(h.try(ctx, s, groups))
	}
	if err == nil && h.isNew() {
		return errors.New("no services have worked on this host yet") // so the mirror tries again
	}
	return errors.Join(h.refuse(err), h.follow(ctx, true))
}

// isNew reports whether this host has only failed with a file that is older than itself. It may only lack a package yet, and nobody
// waits for it who would publish a repair.
func (h *host) isNew() bool {
	newest := remembered(h.Newest)
	return h.InForce == nil && newest != nil && (h.Since == 0 || newest.Serial < uint64(h.Since))
}

// refuse notes why a file is refused, if it is.
func (h *host) refuse(err error) error {
	if err != nil && !isWait(err) {
		h.Refusal = brief(err)
		_, h.Checked = errors.AsType[checkError](err)
		_ = writeState(outputFile, sharedOf(err)) // without it, the output stays on this host
	}
	return err
}

// runnable returns the services that a file has for these groups, or why one of them cannot run here. It leaves out those that clash.
func (h *host) runnable(ctx context.Context, s *Signed, groups []string) ([]Definition, error) {
	all, err := s.For(h.Name, groups)
	for _, d := range all {
		if why := spec.Closed(d.Entry); why != "" {
			err = cmp.Or(err, fmt.Errorf("%s: %s", &d, why))
		}
		if unfit := d.checkUnit(ctx); unfit != nil {
			err = cmp.Or(err, fmt.Errorf("%s: %w", &d, unfit))
		}
	}
	if err != nil {
		return nil, err
	}
	all, _, err = h.withoutClashes(ctx, all)
	return all, err
}

// try changes the services to those that a verified file has for these groups. It is in force if they work.
func (h *host) try(ctx context.Context, s *Signed, groups []string) error {
	all, err := h.runnable(ctx, s, groups)
	if err != nil {
		return err
	}
	if s.Same(remembered(h.InForce)) { // the copy of a group that the host has left stays, so its return is no change for the mirror
		groups = slices.Compact(slices.Sorted(slices.Values(append(groups, h.InForceFor...))))
	}
	_ = h.makeUnits(ctx, false) // it takes over their state; one that does not start may be about to be replaced
	untried := h.untriedRegistrations(s, h.groupsAmong(groups))
	if h.forced {
		untried = nil
	}
	stopEarly := h.registerEarly(ctx, s, h.groupsAmong(groups), all)
	defer stopEarly()
	err = h.change(ctx, all, h.excuseFor(s), func() error {
		if err := proveRegistrations(ctx, h.env, untried); err != nil {
			return err
		}
		h.InForce, h.InForceFor, h.Refused = s.Encode(), groups, refusal{}
		return nil
	})
	if err != nil {
		return err
	}
	_ = h.follow(ctx, true) // the file is in force, and the report has the error
	for _, r := range untried {
		if r.passed { // `--wait` promises its value
			beat(ctx, h.env, r.Title(), "")
		}
	}
	return nil
}

// groupsAmong returns those of the groups that this host is in.
func (h *host) groupsAmong(groups []string) []string {
	return slices.DeleteFunc(slices.Clone(groups), func(g string) bool { return !slices.Contains(h.groups, g) })
}

// follow keeps the services equal to those of the file in force while groups, name and services made by hand change, and notes what
// keeps them from that. With startAll it also starts unchanged ones.
func (h *host) follow(ctx context.Context, startAll bool) error {
	h.Waits = nil
	inForce := remembered(h.InForce)
	all, err := inForce.For(h.Name, h.groupsAmong(h.InForceFor))
	h.adoptUnrecorded(all)
	declared := declare(ctx, h.env, h.registrations())
	started := h.makeUnits(ctx, startAll)
	var reasons []string
	if h.awaitsGroup(inForce) || (len(without(h.Services, all)) > 0 && h.awaitsFirstServices(ctx, inForce)) { // those of the old group end in the same trial
		all = h.Services
	}
	if err == nil {
		all, reasons, err = h.withoutClashes(ctx, all)
	}
	if err == nil && inForce != nil {
		err = h.catchUp(ctx, all)
	}
	if isWait(err) { // the report has it, and the next look tries again
		err = nil
	}
	for i := range h.Refused.New {
		reasons = append(reasons, fmt.Sprintf("%s has failed its trial on this host: run `syncagent services apply` again", &h.Refused.New[i]))
	}
	if c, inPlace := h.confirmedInPlace(); inPlace && c.Failure != "" {
		reasons = append(reasons, "the confirmed services file cannot be forced: "+c.Failure+"; correct it, and run `syncagent services apply` again")
	}
	reasons = append(reasons, h.hiddenCopies(ctx)...)
	for _, problem := range []error{started, declared, err, h.doubt} {
		if problem != nil {
			reasons = append(reasons, brief(problem))
		}
	}
	if inForce != nil && inForce.Verify(h.network, h.admins) != nil {
		reasons = append(reasons, "the services were signed by a key that is no admin any more, so new hosts refuse them: run `syncagent services apply` again")
	}
	h.NotRun = strings.Join(reasons, "; ")
	return errors.Join(started, err)
}

// adoptUnrecorded gives services the settings of the file in force that 0.9.0 has not recorded: preserve_mode: false, and debounce beside
// rollback. They have had their trial with that file, and another one would take restart locks, and run checks and probes.
func (m *memory) adoptUnrecorded(inForce []Definition) {
	recorded := func(differs spec.Difference) bool {
		return differs.Old != "" || (differs.Key != "preserve_mode" && differs.Key != "debounce")
	}
	for _, d := range inForce {
		old := find(m.Services, d.Unit())
		if old != nil && old.Service == d.Service && !slices.ContainsFunc(d.Diff(old), recorded) {
			*old = d
		}
	}
}

// awaitsGroup reports whether this host has entered a group whose services it has not passed yet. The mirror brings them in their turn.
func (h *host) awaitsGroup(inForce *Signed) bool {
	file, _ := inForce.File() // it was parsed before it came into force
	return slices.ContainsFunc(h.groups, func(g string) bool { return !slices.Contains(h.InForceFor, g) && len(file.Of(g)) > 0 })
}

// awaitsFirstServices reports whether a newer file than the one in force has the first services for a group of this host. A host that was
// off or waited for its turn while a group was renamed has left the old group by then.
func (h *host) awaitsFirstServices(ctx context.Context, inForce *Signed) bool {
	file, _ := inForce.File() // it was parsed before it came into force
	return slices.ContainsFunc(h.groups, func(group string) bool {
		if len(file.Of(group)) > 0 {
			return false
		}
		c, _ := ReadCopy(ctx, h.env, group, h.network, h.admins) // after an error there is nothing to wait for
		next, err := c.Newest.File()
		return err == nil && len(next.Of(group)) > 0 && h.verify(c.Newest) == nil
	})
}

// catchUp changes the services although the file has not changed. What has failed its trial is not tried again, and the services that
// it would have replaced stay. Others still end.
func (h *host) catchUp(ctx context.Context, want []Definition) error {
	change := refusal{Old: without(h.Services, want), New: without(want, h.Services)}
	if len(change.New) > 0 && same(change.New, h.Refused.New) {
		staying, _, err := h.withoutClashes(ctx, without(h.Services, without(change.Old, h.Refused.Old)))
		if err != nil {
			return err
		}
		return h.change(ctx, staying, excuse{late: true}, func() error { return nil })
	}
	err := h.change(ctx, want, excuse{late: true}, func() error {
		h.Refused = refusal{}
		return nil
	})
	if err != nil && ctx.Err() == nil && !isWait(err) {
		h.Refused = change
	}
	return err
}

// withoutClashes leaves out the definitions that collide with what was set up by hand or with a masked unit, and says which.
func (h *host) withoutClashes(ctx context.Context, all []Definition) (rest []Definition, clashes []string, err error) {
	present, err := unit.ReadAll()
	if err != nil {
		return nil, nil, err
	}
	byHand, wasOfGroup := map[unit.Service]string{}, map[string]bool{}
	for _, s := range present {
		if !s.OfGroup {
			s.To = targetOf(s.From, h.place(s.To))
			byHand[s.Service] = s.Unit() + ", which was made by hand"
			wasOfGroup[s.Unit()] = record.Covers(StateDir, s.StateDir())
		}
	}
	for i := range h.cfg.Mirrors {
		byHand[unit.Service{Kind: unit.Mirror, From: h.cfg.Mirrors[i].Prefix, To: h.place(h.cfg.Mirrors[i].Target())}] = "a mirror in " + h.cfg.File
	}
	for i := range h.cfg.Templates {
		byHand[unit.Service{Kind: unit.Render, To: h.place(h.cfg.Templates[i].Destination)}] = "a template in " + h.cfg.File
	}
	isFile := func(d *Definition) bool { return d.isFileHere(ctx, h.env) }
	for _, d := range all {
		known := len(clashes)
		for other, what := range byHand {
			h.nearHandMade = h.nearHandMade || record.Overlap(d.To, other.To)
			switch {
			case other.Unit() == d.Unit() && wasOfGroup[other.Unit()]:
				clashes = append(clashes, fmt.Sprintf("%s no longer follows its group, as after `services disable`: "+
					"to hand it back, run `syncagent services remove %s` there; its files stay", &d, shell.Quote(d.Name)))
			case collide(&d, &Definition{Service: other}, isFile):
				clashes = append(clashes, fmt.Sprintf("%s does not run: it clashes with %s", &d, what))
			}
		}
		if len(clashes) == known {
			rest = append(rest, d)
		}
	}
	slices.Sort(clashes)
	rest, masked, err := h.withoutMasked(ctx, rest)
	return rest, append(clashes, masked...), err
}

// place returns where a destination that was set up by hand lies on this host.
func (h *host) place(destination string) string {
	return filepath.Clean(selfpath.Expand(destination, cmp.Or(h.Name, Self)))
}
