package crdtstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
)

// This file is how a host shows its invitation, and how a member admits it. internal/apply judges by the sightings that follow.

const (
	heartbeatLook  = 5 * time.Second // how often a host looks whether a heartbeat is due
	heartbeatEarly = time.Minute     // so much before the gap between two is used up
	admissionAhead = time.Minute     // how far the clock of a new host may be ahead
	maxFirstBlock  = 2 << 10         // bytes of the block that a new host shows

	stoppedPerPlace = 100 // hosts that have stopped and are still members, for each host that an invitation allows at a time
)

// ErrInvitation wraps the reason why an invitation does not admit a host.
var ErrInvitation = errors.New("invitation not taken")

// FirstBlock returns a block by which this host shows that it came by an invitation and lives, or nil if it has none. It begins a
// chain, so that others can take it before all else.
func (s *Store) FirstBlock(ctx context.Context) ([]byte, error) {
	p := s.Policy()
	if s.options.Invitation == nil && !p.Invited(s.self) {
		return nil, nil
	}
	if p.Member(s.self) && !p.Invited(s.self) {
		return nil, nil // an admin has admitted it since
	}
	var block []byte
	err := s.loop.RunTask(ctx, func(t *apply.Turn) (err error) {
		block, err = t.FirstBlock()
		return err
	})
	if err != nil { // the task may still be running
		return nil, err
	}
	return block, nil
}

// keepAlive publishes the heartbeats of this host and notes its first sync, until ctx ends.
func (s *Store) keepAlive(ctx context.Context) {
	for {
		s.loop.Admissions.Flush()
		next := pause.ToBeat(heartbeatLook)
		if err := s.publishHeartbeat(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("no heartbeat published", "error", err)
			next = historyEvery
		}
		if err := s.takeNewInvitation(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("new invitation not taken", "error", err)
			next = historyEvery
		}
		if err := s.noteSync(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("first sync not noted", "error", err)
			next = historyEvery
		}
		if !pause.For(ctx, next) {
			return
		}
	}
}

// takeNewInvitation lets a host that came by one invitation, and was given another, come by that one too. It gains the group of the
// new one, and stays when the old one is revoked.
func (s *Store) takeNewInvitation(ctx context.Context) error {
	if s.options.Invitation == nil {
		return nil
	}
	p, key := s.Policy(), record.KeyOf(s.options.Invitation)
	g, invited := p.Guest(s.self)
	if !invited || g.CameBy(key) {
		return nil
	}
	i, known := p.File().Invitation(key)
	if !known || p.Revoked(key) || s.checkRoom(p, i, s.self) != nil {
		return nil //nolint:nilerr // the host stays what it is, and asks again
	}
	return s.loop.RunTask(ctx, (*apply.Turn).PublishAdmission)
}

// EverSynced reports whether this store has had a complete sync with a member. Only a network with invitations keeps that over a restart.
func (s *Store) EverSynced() bool { return s.compactor.Synced() || s.loop.EverSynced() }

// noteSync ends, also for later runs, the time in which this store believes the date of an admission.
func (s *Store) noteSync(ctx context.Context) error {
	if !s.compactor.Synced() || !s.loop.Unsynced() || len(s.Policy().File().Invitations()) == 0 {
		return nil
	}
	return s.loop.RunTask(ctx, (*apply.Turn).NoteSync)
}

// publishHeartbeat publishes a heartbeat if this host came by an invitation, and the last one is old or says that it has stopped.
func (s *Store) publishHeartbeat(ctx context.Context) error {
	due := func() bool {
		g, invited := s.Policy().Guest(s.self)
		age := time.UnixMilli(s.clock.Peak()).Sub(g.Seen) // below zero if the clock was set back: then a new heartbeat would not be the last one
		return invited && !s.leaving.Load() && (g.Stopped && age >= 0 || age >= g.HeartbeatGap()-heartbeatEarly)
	}
	if !due() {
		return nil
	}
	return s.loop.RunTask(ctx, func(t *apply.Turn) error {
		if !due() { // Leave came first
			return nil
		}
		return t.PublishHeartbeat(record.Runs)
	})
}

// Leave publishes that this agent stops, if the host came by an invitation. That frees its place until the store is opened again.
func (s *Store) Leave(ctx context.Context) error {
	s.leaving.Store(true)
	if err := s.noteSync(ctx); err != nil || !s.Policy().Invited(s.self) { // keepAlive may not get another turn
		return err
	}
	return s.loop.RunTask(ctx, func(t *apply.Turn) error { return t.PublishHeartbeat(record.Stops) })
}

// Admit takes the first block of a host that is no member yet. The host must have proved its key. Errors that wrap ErrInvitation are
// for its operator.
func (s *Store) Admit(ctx context.Context, host record.PublicKey, block []byte) error {
	if s.Policy().Member(host) {
		return nil
	}
	if err := s.checkFirst(host, block); err != nil {
		return err
	}
	r, err := s.Ingest(ctx, host, []record.Parcel{{Block: block}})
	if err := cmp.Or(err, r.Invalid); err != nil {
		return err
	}
	if err := s.loop.RunTask(ctx, func(*apply.Turn) error { return nil }); err != nil { // the policy changes before that
		return err
	}
	p := s.Policy()
	if g, _ := p.Guest(host); !g.Until.IsZero() {
		return wrongClock(g.Seen.Sub(s.AgentTime()))
	}
	if !p.Member(host) {
		return fmt.Errorf("%w: the policy names this host or its name, or the group of the invitation may not replicate", ErrInvitation)
	}
	return nil
}

// wrongClock refuses a host whose clock is so far ahead.
func wrongClock(ahead time.Duration) error {
	return fmt.Errorf("%w: %w", ErrInvitation, firstsync.ClockError{Ahead: ahead})
}

// checkFirst checks what the rules for policies cannot: they must give the same result everywhere, whatever the time.
func (s *Store) checkFirst(host record.PublicKey, raw []byte) error {
	if len(raw) > maxFirstBlock {
		return fmt.Errorf("%w: first block of %d bytes", record.ErrFormat, len(raw))
	}
	b, err := record.ParseBlock(raw)
	if err != nil {
		return err
	}
	p, now := s.Policy(), s.AgentTime()
	var by []acl.Invitation
	var admitted int64 // the date of the admission
	for _, w := range b.Writes {
		seen, ok := record.SightingOf(s.network, w.Author, w.HLC, w.Slots[0])
		if !ok || len(w.Slots) > 1 || seen.Host != host || b.Origin != host || b.Seq != 1 {
			return fmt.Errorf("%w: a first block with something else than an admission, or of another network", record.ErrFormat)
		}
		if ahead := time.UnixMilli(w.HLC.Milli()).Sub(now); ahead > admissionAhead {
			return wrongClock(ahead)
		}
		for _, i := range p.File().Invitations() {
			if i.Key == w.Author && !p.Revoked(i.Key) {
				by, admitted = append(by, i), w.HLC.Milli()
			}
		}
	}
	if len(by) == 0 {
		return fmt.Errorf("%w: it is revoked, or not known here yet", ErrInvitation)
	}
	// A store that is new or was off takes members of long standing for strangers. It has to believe the date of their admission, or
	// it could never catch up. Anybody with the invitation can forge that date, so all other stores go by their own clock.
	if !s.compactor.Synced() && s.loop.Missed(admitted, by[0].Until.UnixMilli()) {
		return nil
	}
	// Hosts with new stores may have begun under the first policy, and synced with each other. If the present policy leaves them out,
	// they have yet to hear from a member.
	if !p.Member(s.self) && s.loop.MadeAfter(admitted, by[0].Until.UnixMilli()) {
		return nil
	}
	return s.checkRoom(p, by[0], host)
}

// checkRoom checks that an invitation admits one more host now.
func (s *Store) checkRoom(p *acl.Policy, i acl.Invitation, host record.PublicKey) error {
	now := s.AgentTime()
	if now.After(i.Until) {
		return fmt.Errorf("%w: it ended on %s; `%s` makes another", ErrInvitation, i.Until.Format(time.DateOnly), i.RenewCommand())
	}
	live, stopped := 0, 0
	for _, g := range p.Guests() {
		switch {
		case g.Key == host || !g.CameBy(i.Key):
		case i.Permanent: // only an admin frees its place
			live++
		case !now.Before(g.Seen.Add(g.Away())):
		case g.Stopped && !s.stillRuns(g.Key):
			stopped++
		default:
			live++
		}
	}
	if live >= i.Hosts {
		i.Hosts = min(2*live, acl.MaxInvited) // the present hosts count for the new one too, once they have it
		return fmt.Errorf("%w: all %d hosts of it are there; stop or retire some, or make another with `%s`", ErrInvitation, live, i.RenewCommand())
	}
	if stopped >= min(stoppedPerPlace*i.Hosts, acl.MaxInvited) { // nobody can check that a host has stopped
		return fmt.Errorf("%w: %d of its hosts have stopped and are not retired yet; make another, with a shorter --away: `syncagent acl invite %s`", ErrInvitation, stopped, shell.Quote(i.Group))
	}
	return nil
}

// stillRuns reports whether this host can see that the agent of another one runs, whatever that has said.
func (s *Store) stillRuns(host record.PublicKey) bool {
	return host == s.self || s.options.Connected != nil && s.options.Connected(host)
}

// admissionsFirst moves the blocks that admit unknown hosts to the front, so that one turn judges all of them before their values
// come. They begin chains, so no block has to precede them. It checks their signatures, and vouches for these hosts to the limit on chains.
func (s *Store) admissionsFirst(parcels []*apply.Parcel) []*apply.Parcel {
	var first, rest []*apply.Parcel
	policy := s.Policy()
	for _, p := range parcels {
		if p.Block != nil && !p.Held && s.admitsItsOrigin(policy, p.Block) {
			first = append(first, p)
		} else {
			rest = append(rest, p)
		}
	}
	s.verifyTogether(first)
	for _, p := range first {
		p.Verified = p.Verified || p.Block.Verify(s.network) == nil // check reports an invalid one
		if p.Verified {
			s.chainLimit.vouchFor(p.Block.Origin)
		}
	}
	return append(first, rest...)
}

// admitsItsOrigin reports whether a block begins a chain of an unknown host with its admission. The key of an invitation is known and
// has no rights, also after it was revoked: the blocks of its hosts remain.
func (s *Store) admitsItsOrigin(p *acl.Policy, b *record.Block) bool {
	if b.Bundle == nil || b.Seq != 1 || p.Known(b.Origin) || !b.OnlySightings() {
		return false
	}
	return slices.ContainsFunc(b.Writes, func(w *record.Write) bool {
		seen, ok := record.SightingOf(s.network, w.Author, w.HLC, w.Slots[0])
		return ok && seen.Host == b.Origin && p.Known(seen.By) && !p.Live(seen.By)
	})
}
