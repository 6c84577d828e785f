package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

const (
	askEvery    = time.Second
	soonest     = 20 * time.Millisecond // the first pause while the hosts load a step
	reportEvery = 5 * time.Second       // what a step waits for
	answerWait  = 3 * time.Second       // for a host in the steps that has fallen silent
	hostsWait   = 40 * time.Second      // for the agent, which knows how long each host may take
	readyWait   = 5 * time.Second       // for hosts that have not got the values yet, or recover from something else
)

// Steps takes the steps of a rollout.
type Steps struct {
	Client *client.Client
	Who    string // names this host for others
	// Probe is called every second while the files and commands of the hosts are well. An error says that the change does harm. It
	// may be nil.
	Probe func(ctx context.Context, hosts []string) error
	// Say takes a line for people about each thing that happens.
	Say func(format string, args ...any)
	// Warn takes a warning for people. If it is nil, Say does.
	Warn func(format string, args ...any)

	asked   []Host   // the last answer about the rollout
	without []string // see Without
	named   string   // the hosts that Say has named as held up
	warned  []string

	tried []set // the sets for which the last move has added a canary before its step; see provedNothing
}

// driver returns what this driver says of itself.
func (d *Steps) driver(state State) Driver {
	return Driver{Host: d.Who, State: state, Probes: d.Probe != nil}
}

var (
	// ErrTakenBack is returned for a change that did harm on a host: all files are as before.
	ErrTakenBack = errors.New("the change was taken back")
	// ErrOther is returned when somebody else has taken the rollout over or ended it.
	ErrOther = errors.New("somebody else has taken over this rollout, or has ended it")
)

// Take takes all steps that are left, and ends the rollout. If ctx ends before, the rollout stays where it is: Take can continue
// it on any host. With ErrUnconfirmed it has ended, and the values are stored.
func (d *Steps) Take(ctx context.Context, s *Status) error {
	why := d.heartbeat(ctx, s)
	for why == nil {
		if s.Begun > 0 {
			why = d.waitHealthy(ctx, s)
		}
		if why != nil || s.Begun == len(s.Steps) {
			break
		}
		why = d.next(ctx, s)
	}
	if why == nil {
		why = s.Finish(ctx, d.Client)
	}
	if why == nil {
		d.waitShown(ctx, s)
		return d.awaitBystanders(ctx, s)
	}
	if errors.Is(why, client.ErrPrecondition) {
		why = failure("somebody has written the same paths meanwhile: %w", why)
	}
	switch {
	case errors.Is(why, ErrOther):
		return why
	case !errors.As(why, new(*failureError)):
		d.markWaiting(ctx, s)
		return cmp.Or(ctx.Err(), why)
	}
	err := s.TakeBack(ctx, d.Client, why.Error())
	if errors.Is(err, ErrOther) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w; and it could not be taken back: %w", why, err)
	}
	d.waitShown(ctx, s)
	return fmt.Errorf("%w: %w", ErrTakenBack, why)
}

// waitShown waits a moment for the hosts to notice that their files are those of the store, so that the next look at the prefix shows it.
func (d *Steps) waitShown(ctx context.Context, s *Status) {
	for end := time.Now().Add(readyWait); time.Now().Before(end); {
		hosts, _, err := d.hosts(ctx, s, s.Prefix)
		behind := func(h Host) bool { return h.lags() || h.Why == "" && !h.Done && slices.Contains(s.Hosts, h.ID) }
		if err != nil || !slices.ContainsFunc(hosts, behind) || !pause.For(ctx, askEvery/4) {
			return
		}
	}
}

// failureError is a reason to take the change back.
type failureError struct{ error }

func failure(format string, args ...any) error { return &failureError{fmt.Errorf(format, args...)} }

// next begins the next step.
func (d *Steps) next(ctx context.Context, s *Status) error {
	hosts, err := d.waitReady(ctx, s)
	if err != nil {
		return err
	}
	if err := d.giveWay(ctx, s); err != nil {
		return err
	}
	if s.Begun == 0 { // a mistake in a later step shows now
		for _, step := range s.Steps {
			if _, err := choose(step, hosts, nil); err != nil {
				return failure("%w", err)
			}
		}
	}
	off := heldUp(hosts)
	if off != d.named {
		d.named = off
		d.Say("not in the steps, they change at the end: %s", cmp.Or(off, "no host any more"))
	}
	step := s.Steps[s.Begun]
	more, err := choose(step, hosts, s.Hosts)
	if err != nil {
		return failure("%w", err)
	}
	if len(s.Hosts)+len(more) == 0 {
		why := "no connected host has a template, or a mirror in mode pull, that uses what changes, and may read all of " + s.Prefix
		for _, h := range hosts {
			if h.Why != "" {
				why += "; " + h.Name + ": " + h.Why
			}
		}
		return failure("%s", why)
	}
	m, err := d.plan(ctx, s, hosts, more)
	if err != nil {
		return err
	}
	return d.reach(ctx, s, m)
}

// heldUp lists the hosts that cannot take part at present, with the reason.
func heldUp(hosts []Host) string {
	var names []string
	for _, h := range hosts {
		if h.Why != "" {
			names = append(names, fmt.Sprintf("%s (%s)", h.Name, h.Why))
		}
	}
	return strings.Join(names, ", ")
}

// plan returns the next move, given the hosts that the next step adds by itself.
func (d *Steps) plan(ctx context.Context, s *Status, hosts, more []Host) (move, error) {
	if len(s.coverage.Canaries) == 0 && !s.needsSets(more) {
		return s.withoutCanaries(more), nil
	}
	all, err := d.askUses(ctx, s)
	if err != nil {
		return move{}, err
	}
	s.coverage.Covered = s.coverage.proven(hosts, all)
	if !s.needsSets(more) {
		return s.withoutCanaries(more), nil
	}
	open, err := d.findOpenSets(ctx, s, hosts, all)
	if err != nil {
		return move{}, err
	}
	for _, warning := range s.warnings(hosts, open) {
		d.warnOnce(warning)
	}
	return s.withCanaries(hosts, more, open), nil
}

// provedNothing reports whether the canary of the last move has kept its text for all sets that it was to try. Then the next host can
// take its place without a hold. It asks only once for each move.
func (d *Steps) provedNothing(ctx context.Context, s *Status) bool {
	tried := d.tried
	d.tried = nil
	if len(tried) == 0 {
		return false
	}
	all, err := d.askUses(ctx, s)
	canary := all[s.Hosts[len(s.Hosts)-1]]
	return err == nil && !slices.ContainsFunc(tried, func(one set) bool { return !canary.keepsTextFor(one) })
}

func (d *Steps) warnOnce(warning string) {
	switch {
	case slices.Contains(d.warned, warning):
		return
	case d.Warn == nil:
		d.Say("warning: %s", warning)
	default:
		d.Warn("%s", warning)
	}
	d.warned = append(d.warned, warning)
}

// reach gives the change to the hosts of a move.
func (d *Steps) reach(ctx context.Context, s *Status, m move) error {
	next := reachedValue{Reached{Hosts: slices.Concat(s.Hosts, idsOf(m.more)), Begun: s.Begun + 1}, m.coverage}
	title := fmt.Sprintf("step %d of %d (%s)", next.Begun, len(s.Steps), s.Steps[s.Begun])
	if m.early() {
		next.Begun, title = s.Begun, fmt.Sprintf("before step %d", s.Begun+1)
	}
	v, err := d.Client.Put(ctx, ReachedPath(s.Prefix), toJSON(next), client.IfVersion(s.reached))
	if errors.Is(err, client.ErrPrecondition) {
		return ErrOther
	}
	if err != nil {
		return err
	}
	s.Reached, s.coverage, s.reached = next.Reached, next.coverage, v
	d.tried = m.tries
	var names []string
	for _, h := range m.more {
		names = append(names, h.Name)
	}
	d.Say("%s: %s", title, cmp.Or(strings.Join(names, ", "), "no more hosts"))
	if m.early() {
		one := m.tries[0]
		d.Say("%s goes first, because no other host is known to have tested %s as these hosts do: %s", m.more[0].Name, one.path, someNames(one.members))
	}
	return nil
}

// waitReady returns all hosts once they have the values and are well, or after a time.
func (d *Steps) waitReady(ctx context.Context, s *Status) ([]Host, error) {
	for end := time.Now().Add(readyWait); ; {
		hosts, ready, err := d.readers(ctx, s)
		if err != nil || ready || time.Now().After(end) {
			return hosts, err
		}
		if !pause.For(ctx, askEvery/4) {
			return nil, ctx.Err()
		}
	}
}

// timeToComeUp returns how long a failing probe cannot fail a step. By default it is what mirrors give an application. A short hold says
// that the application is quick.
func timeToComeUp(hold time.Duration) time.Duration { return 3 * min(hold, DefaultHold) }

// waitHealthy waits until all hosts that were reached have been well for as long as the plan says.
func (d *Steps) waitHealthy(ctx context.Context, s *Status) error {
	var healthySince, failingSince time.Time // of the hosts, and of the probe; zero: not now
	var probedFirst time.Time
	reported, reportedAt := "", time.Now()
	for began := time.Now(); ; {
		names, waits, err := d.poll(ctx, s, time.Since(began) < readyWait)
		if err != nil {
			return err
		}
		if waits == "" && d.provedNothing(ctx, s) {
			return nil
		}
		now := time.Now()
		if waits == "" && d.Probe != nil {
			probedFirst = cmp.Or(probedFirst, now)
			err := d.Probe(ctx, names)
			if err != nil {
				waits = "the probe failed: " + err.Error()
			}
			switch {
			case err == nil:
				failingSince = time.Time{}
			case failingSince.IsZero():
				failingSince = now
			case now.Sub(failingSince) >= s.Hold && now.Sub(probedFirst) >= timeToComeUp(s.Hold):
				return failure("%s", waits)
			}
		}
		if waits != "" {
			healthySince = time.Time{}
		} else if healthySince.IsZero() {
			healthySince = now
		}
		if !healthySince.IsZero() && now.Sub(healthySince) >= s.Hold {
			return nil
		}
		if waits != "" && waits != reported && now.Sub(reportedAt) >= reportEvery {
			d.Say("waiting: %s", waits)
			reported, reportedAt = waits, now
		}
		if now.Sub(began) > s.Timeout {
			return failure("the step took longer than %s: %s", s.Timeout, waits)
		}
		next := askEvery
		switch {
		case !healthySince.IsZero():
			next = min(next, s.Hold-time.Since(healthySince))
		case failingSince.IsZero(): // most hosts load a change at once; a failing probe keeps its pace
			next = min(next, max(soonest, now.Sub(began)/2))
		}
		if !pause.For(ctx, next) {
			return ctx.Err()
		}
	}
}

// poll returns the hosts that are well with the change, and what has to be waited for; empty: nothing. Hosts that do not answer
// take the change when they are back, and hold up nobody unless they are the last canary of a set. While the step is fresh, it also
// waits for hosts that have yet to learn of it.
func (d *Steps) poll(ctx context.Context, s *Status, fresh bool) (names []string, waits string, err error) {
	var hosts []Host
	err = d.heartbeat(ctx, s)
	if err == nil {
		hosts, _, err = d.readers(ctx, s)
	}
	if mayBeStarting(err) {
		return nil, err.Error(), nil
	}
	for _, h := range hosts {
		switch {
		case !slices.Contains(s.Hosts, h.ID):
		case h.lags() && fresh:
			waits = cmp.Or(waits, h.Name+" is not done")
		case !h.Known:
		case h.Why != "":
			return nil, "", failure("%s: %s", h.Name, h.Why)
		case h.Done:
			names = append(names, h.Name)
		case h.waiting != "":
			waits = h.Name + " is not done: " + h.waiting
		default:
			waits = cmp.Or(waits, h.Name+" is not done")
		}
	}
	if len(names) == 0 {
		waits = cmp.Or(waits, "none of the hosts answers")
	}
	if canary := s.coverage.silentCanary(hosts); canary != "" {
		waits = cmp.Or(waits, canary+" does not answer, and no other host has tested its files")
	}
	return names, waits, err
}

// readers is hosts for the values of the rollout. It notes the answer.
//
// Each heartbeat is a new value, which a host lacks for a moment. A host in the steps keeps its last state meanwhile. Otherwise a host
// that has passed would restart the hold, and one that is not done would be skipped. That one is skipped if it still lags after readyWait.
func (d *Steps) readers(ctx context.Context, s *Status) (hosts []Host, ready bool, err error) {
	hosts, ready, err = d.hosts(ctx, s, record.RolloutDir(s.Prefix))
	if err != nil {
		return nil, false, err
	}
	for i, h := range hosts {
		if !h.lags() || !slices.Contains(s.Hosts, h.ID) {
			continue
		}
		stands := func(before Host) bool {
			return before.ID == h.ID && (before.Done || before.Able && time.Since(s.Seen) < readyWait)
		}
		if at := slices.IndexFunc(d.asked, stands); at >= 0 {
			hosts[i] = d.asked[at]
		}
	}
	d.asked = hosts
	return hosts, ready, nil
}

// look asks the hosts how far they are with a prefix. The agent does not wait for hosts that are off, so look gives those in the steps
// some time: they may only be restarting.
func (d *Steps) look(ctx context.Context, s *Status, prefix string) (*apiv1.RolloutResponse, error) {
	fellSilent := func(h *apiv1.HostProgress) bool {
		return h.GetStage() == apiv1.Stage_STAGE_UNSPECIFIED && h.GetError() != "" && slices.Contains(s.Hosts, h.GetPeerId())
	}
	for end := time.Now().Add(answerWait); ; {
		r, err := d.ask(ctx, &apiv1.RolloutRequest{Path: prefix})
		if err != nil || !slices.ContainsFunc(r.GetHosts(), fellSilent) || time.Now().After(end) {
			return r, err
		}
		if !pause.For(ctx, askEvery/4) {
			return nil, ctx.Err()
		}
	}
}

// hosts returns the hosts that may read a prefix, and whether all that answer have all of it, have nothing later, and are well.
func (d *Steps) hosts(ctx context.Context, s *Status, prefix string) (hosts []Host, ready bool, err error) {
	r, err := d.look(ctx, s, prefix)
	if prefix == record.RolloutDir(s.Prefix) && r.GetPaths() > s.ownValues() {
		if err := s.deleteLeftovers(ctx, d.Client); err != nil {
			return nil, false, err
		}
		r, err = d.look(ctx, s, prefix)
	}
	if err != nil {
		return nil, false, err
	}
	ready = true
	for _, h := range r.GetHosts() {
		host := Host{ID: h.GetPeerId(), Name: h.GetName(), Why: h.GetError(), Known: h.GetStage() > 0}
		host.waiting, host.blocks = h.GetWaiting(), h.GetActivity().GetFailingHolder()
		host.Able = host.Known && host.Why == "" && !h.GetUnmirrored()
		host.Done = host.Able && h.GetStage() == apiv1.Stage_STAGE_TRIGGERED
		isOff := !host.Known && host.Why != "" && h.GetVersion() == "" // one that shows a version has answered, and only lags
		agrees := h.GetStored() == h.GetPaths() && h.GetVersion() <= r.GetVersion()
		ready = ready && (isOff || (host.Why == "" && agrees))
		hosts = append(hosts, host)
	}
	return hosts, ready, nil
}

// heartbeat tells others that somebody takes the steps, and notices if another one does.
func (d *Steps) heartbeat(ctx context.Context, s *Status) error {
	e, err := d.Client.Get(ctx, DriverPath(s.Prefix))
	switch {
	case errors.Is(err, client.ErrNotFound), errors.Is(err, client.ErrDenied), // it stays for a day after the end
		err == nil && e.Version < s.driver: // what was there before shows again
		return &api.Error{Code: api.CodeDenied, Message: "the policy does not let its author write all of " + s.Prefix + " any more", Err: err}
	case err == nil && !strings.HasPrefix(e.Version, s.driver): // without the number of the path
		return ErrOther
	case s.Driver == d.driver(Running) && time.Since(s.Seen) < heartbeatEvery:
		return nil
	}
	return d.writeDriver(ctx, s, d.driver(Running))
}

func (d *Steps) writeDriver(ctx context.Context, s *Status, now Driver) error {
	v, err := d.Client.Put(ctx, DriverPath(s.Prefix), toJSON(now), client.IfVersion(s.driver))
	if errors.Is(err, client.ErrPrecondition) {
		return ErrOther
	}
	if err == nil {
		s.Driver, s.driver, s.Seen = now, v, time.Now()
	}
	return err
}

// markWaiting says that nobody takes the steps any more.
func (d *Steps) markWaiting(ctx context.Context, s *Status) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerWait)
	defer cancel()
	_ = d.writeDriver(ctx, s, d.driver(Waiting)) // else they notice it after some minutes
}
