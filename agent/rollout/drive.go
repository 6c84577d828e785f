package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
)

const (
	askEvery    = time.Second
	reportEvery = 5 * time.Second // what a step waits for
	answerWait  = 3 * time.Second
	hostsWait   = 40 * time.Second // for the agent, which knows how long each host may take
	readyWait   = 5 * time.Second  // for hosts that have not got the values yet, or recover from something else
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

	without []string // hosts that something held up when they were last asked, with the reason
	named   string   // those that Say has named
}

// Without returns the hosts that did not have the change at the end because they were off, paused or failing, with the reason. They
// take it when they are healthy.
func (d *Steps) Without() []string { return d.without }

var (
	// ErrTakenBack is returned for a change that did harm on a host: all files are as before.
	ErrTakenBack = errors.New("the change was taken back")
	// ErrOther is returned when somebody else has taken the rollout over or ended it.
	ErrOther = errors.New("somebody else has taken over this rollout, or has ended it")
)

// Take takes all steps that are left, and ends the rollout. If ctx ends before, the rollout stays where it is: Take can continue
// it on any host.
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
		if why == nil {
			d.waitShown(ctx, s)
		}
	}
	if errors.Is(why, client.ErrPrecondition) {
		why = failure("somebody has written the same paths meanwhile: %w", why)
	}
	switch {
	case why == nil || errors.Is(why, ErrOther):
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
	without := d.without
	defer func() { d.without = without }()
	for end := time.Now().Add(readyWait); time.Now().Before(end); {
		hosts, _, err := d.hosts(ctx, s.Prefix)
		behind := func(h Host) bool { return slices.Contains(s.Hosts, h.ID) && h.Why == "" && !h.Done }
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
	if s.Begun == 0 { // a mistake in a later step shows now
		for _, step := range s.Steps {
			if _, err := choose(step, hosts, nil); err != nil {
				return failure("%w", err)
			}
		}
	}
	if off := strings.Join(d.without, ", "); off != d.named {
		d.named = off
		d.Say("not in the steps, they change at the end: %s", cmp.Or(off, "no host any more"))
	}
	step := s.Steps[s.Begun]
	more, err := choose(step, hosts, s.Hosts)
	if err != nil {
		return failure("%w", err)
	}
	var names []string
	next := Reached{Hosts: slices.Clone(s.Hosts), Begun: s.Begun + 1}
	for _, h := range more {
		next.Hosts, names = append(next.Hosts, h.ID), append(names, h.Name)
	}
	if len(next.Hosts) == 0 {
		why := "no connected host has a template, or a mirror in mode pull, that uses what changes"
		for _, h := range hosts {
			if h.Why != "" {
				why += "; " + h.Name + ": " + h.Why
			}
		}
		return failure("%s", why)
	}
	v, err := d.Client.Put(ctx, ReachedPath(s.Prefix), toJSON(next), client.IfVersion(s.reached))
	if errors.Is(err, client.ErrPrecondition) {
		return ErrOther
	}
	if err != nil {
		return err
	}
	s.Reached, s.reached = next, v
	d.Say("step %d of %d (%s): %s", s.Begun, len(s.Steps), step, cmp.Or(strings.Join(names, ", "), "no more hosts"))
	return nil
}

// waitReady returns all hosts once they have the values and are well, or after a time.
func (d *Steps) waitReady(ctx context.Context, s *Status) ([]Host, error) {
	for end := time.Now().Add(readyWait); ; {
		hosts, ready, err := d.hosts(ctx, record.RolloutDir(s.Prefix))
		if err != nil || ready || time.Now().After(end) {
			return hosts, err
		}
		if !pause.For(ctx, askEvery/4) {
			return nil, ctx.Err()
		}
	}
}

// waitHealthy waits until all hosts that were reached have been well for as long as the plan says.
func (d *Steps) waitHealthy(ctx context.Context, s *Status) error {
	var healthySince, failingSince time.Time // of the hosts, and of the probe; zero: not now
	reported, reportedAt := "", time.Now()
	for end := time.Now().Add(s.Timeout); ; {
		names, waits, err := d.poll(ctx, s)
		if err != nil {
			return err
		}
		now := time.Now()
		if waits == "" && d.Probe != nil {
			err := d.Probe(ctx, names)
			if err != nil {
				waits = "the probe failed: " + err.Error()
			}
			switch {
			case err == nil:
				failingSince = time.Time{}
			case failingSince.IsZero():
				failingSince = now
			case now.Sub(failingSince) >= s.Hold:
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
		if now.After(end) {
			return failure("the step took longer than %s: %s", s.Timeout, waits)
		}
		if !pause.For(ctx, askEvery) {
			return ctx.Err()
		}
	}
}

// poll returns the hosts that are well with the change, and what has to be waited for; empty: nothing. Hosts that do not answer
// take the change when they are back, and hold up nobody.
func (d *Steps) poll(ctx context.Context, s *Status) (names []string, waits string, err error) {
	var hosts []Host
	err = d.heartbeat(ctx, s)
	if err == nil {
		hosts, _, err = d.hosts(ctx, record.RolloutDir(s.Prefix))
	}
	if errors.Is(err, client.ErrUnreachable) || api.CodeOf(err) == api.CodeTimeout { // it may be starting again
		return nil, err.Error(), nil
	}
	for _, h := range hosts {
		switch {
		case !slices.Contains(s.Hosts, h.ID) || !h.Known:
		case h.Why != "":
			return nil, "", failure("%s: %s", h.Name, h.Why)
		case h.Done:
			names = append(names, h.Name)
		default:
			waits = h.Name + " is not done"
		}
	}
	if len(names) == 0 {
		waits = cmp.Or(waits, "none of the hosts answers")
	}
	return names, waits, err
}

// hosts returns the hosts that may read a prefix, and whether all that answer have all of it and are well.
func (d *Steps) hosts(ctx context.Context, prefix string) (hosts []Host, ready bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, hostsWait)
	defer cancel()
	r, err := d.Client.KV.Rollout(ctx, connect.NewRequest(&apiv1.RolloutRequest{Path: prefix}))
	if err != nil {
		return nil, false, client.ErrorOf(err)
	}
	ready, d.without = true, nil
	for _, h := range r.Msg.GetHosts() {
		host := Host{ID: h.GetPeerId(), Name: h.GetName(), Why: h.GetError(), Known: h.GetStage() > 0}
		host.Able = host.Known && host.Why == "" && !h.GetUnmirrored()
		host.Done = host.Able && h.GetStage() == apiv1.Stage_STAGE_TRIGGERED
		ready = ready && (!host.Known && host.Why != "" || host.Why == "" && h.GetStored() == h.GetPaths())
		hosts = append(hosts, host)
		if host.Why != "" {
			d.without = append(d.without, fmt.Sprintf("%s (%s)", host.Name, host.Why))
		}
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
	case s.State == Running && s.Host == d.Who && time.Since(s.Seen) < heartbeatEvery:
		return nil
	}
	return d.writeDriver(ctx, s, Driver{Host: d.Who, State: Running})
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
	_ = d.writeDriver(ctx, s, Driver{Host: d.Who, State: Waiting}) // else they notice it after some minutes
}
