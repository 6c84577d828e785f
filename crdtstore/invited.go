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
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// This file is how a host shows its invitation, and how a member admits it. internal/apply judges by the sightings that follow.

const (
	heartbeats     = 4           // how many there are in the time after which a host counts as gone
	admissionAhead = time.Minute // how far the clock of a new host may be ahead
	maxFirstBlock  = 2 << 10     // bytes of the block that a new host shows
)

// ErrInvitation wraps the reason why an invitation does not admit a host.
var ErrInvitation = errors.New("invitation not taken")

// FirstBlock returns a block by which this host shows that it came by an invitation and lives, or nil if it has none. It begins a
// chain, so that others can take it before all else.
func (s *Store) FirstBlock(ctx context.Context) ([]byte, error) {
	if s.options.Invitation == nil {
		return nil, nil
	}
	if p := s.Policy(); p.Member(s.self) && !slices.ContainsFunc(p.Guests(), func(g acl.Guest) bool { return g.Key == s.self }) {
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

// publishHeartbeat publishes a heartbeat of this host if it came by an invitation and the last one is old.
func (s *Store) publishHeartbeat(ctx context.Context) error {
	i := slices.IndexFunc(s.Policy().Guests(), func(g acl.Guest) bool { return g.Key == s.self })
	if i < 0 {
		return nil
	}
	g := s.Policy().Guests()[i]
	if s.AgentTime().Sub(g.Seen) < g.Away()/heartbeats {
		return nil
	}
	return s.loop.RunTask(ctx, (*apply.Turn).PublishHeartbeat)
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
	if i := slices.IndexFunc(p.Guests(), func(g acl.Guest) bool { return g.Key == host && !g.Until.IsZero() }); i >= 0 {
		return fmt.Errorf("%w: this host's clock is %s behind", ErrInvitation, s.AgentTime().Sub(p.Guests()[i].Seen).Round(time.Second))
	}
	if !p.Member(host) {
		return fmt.Errorf("%w: the policy names this host or its name, or the group of the invitation may not replicate", ErrInvitation)
	}
	return nil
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
	for _, w := range b.Writes {
		seen, ok := record.SightingOf(s.network, w.Author, w.HLC, w.Slots[0])
		if !ok || len(w.Slots) > 1 || seen.Host != host || b.Origin != host || b.Seq != 1 {
			return fmt.Errorf("%w: a first block with something else than an admission", record.ErrFormat)
		}
		if ahead := time.UnixMilli(w.HLC.Milli()).Sub(now); ahead > admissionAhead {
			return fmt.Errorf("%w: this host's clock is %s ahead", ErrInvitation, ahead.Round(time.Second))
		}
		for _, i := range p.File().Invitations() {
			if i.Key == w.Author && !p.Revoked(i.Key) {
				by = append(by, i)
			}
		}
	}
	if len(by) == 0 {
		return fmt.Errorf("%w: it is revoked, or not known here yet", ErrInvitation)
	}
	if i := by[0]; now.After(i.Until) {
		return fmt.Errorf("%w: it ended on %s; `syncagent acl invite %s` makes another", ErrInvitation, i.Until.Format(time.DateOnly), shell.Quote(i.Group))
	}
	live := 0
	for _, g := range p.Guests() {
		if now.Before(g.Seen.Add(g.Away())) && slices.ContainsFunc(g.By, func(i acl.Invitation) bool { return i.Key == by[0].Key }) {
			live++
		}
	}
	if live >= by[0].Hosts {
		return fmt.Errorf("%w: all %d hosts of it are there; retire some, or make another with `syncagent acl invite %s`", ErrInvitation, live, shell.Quote(by[0].Group))
	}
	return nil
}
