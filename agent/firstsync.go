package agent

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/internal/firstsync"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// catchUpWait is how long the start of a host that is not new waits for what others wrote while it was down.
const catchUpWait = 5 * time.Second

// How long the start of a new host waits for its first sync.
const (
	foundingWait = 7 * time.Second        // before it answers calls, if it is about to found the network; commands wait for longer
	lookingWait  = 500 * time.Millisecond // the same until it knows that: its own address answers at once
	startWait    = 25 * time.Second       // before it tells systemd, while a bootstrap host answers
	lonelyWait   = 8 * time.Second        // the same while none does: the host's network may be just coming up
	strangerWait = 2 * time.Second        // the same if it takes an admin to admit the host

	valuesWait = 2 * time.Second // for the next value, once all blocks are there
	startPoll  = 50 * time.Millisecond
)

// openFirstSync finds out whether this host is new. It comes before the store is made.
func (r *running) openFirstSync() (err error) {
	byInit, grown := r.madeByInit()
	if !r.config.HasStore() && (!byInit || grown) {
		if err := firstsync.Begin(r.config.DataDir); err != nil {
			return err
		}
	}
	r.firstSync, err = firstsync.Open(r.config.DataDir)
	if grown && r.firstSync != nil {
		r.firstSync.ExpectMembers()
	}
	return err
}

// madeByInit reports whether the network began on this host: the policy beside its configuration names it, and either that policy has no
// other host, or there is no address to join at. Grown says that others were admitted or invited later: then an empty store has lost its values.
func (r *running) madeByInit() (byInit, grown bool) {
	text, _, err := r.config.ReadFirstPolicy()
	if errors.Is(err, fs.ErrNotExist) { // a program that embeds the agent may apply the first policy itself
		_, noToken := os.Stat(r.config.TokenFile())
		return noToken != nil && r.config.NetworkToken == "" && len(r.config.Bootstrap) == 0, false
	}
	if err != nil || r.config.FirstPolicy != "" {
		return false, false
	}
	first, err := acl.ParseSigned(text)
	if err != nil || !first.File.HasKey(record.KeyOf(r.agent.key)) {
		return false, false
	}
	members := acl.Compile(r.agent.network, first, nil).Members()
	onlyHost := len(members) == 1 && len(first.File.Invitations()) == 0
	byInit = onlyHost || len(r.config.Bootstrap) == 0
	return byInit, byInit && !onlyHost && first.Serial > 1
}

// concludeFirstSync returns when this host is not new any more, or ctx has ended.
func (r *running) concludeFirstSync(ctx context.Context, voided *voidedWrites) {
	if !r.firstSync.Pending() {
		return
	}
	select {
	case <-r.firstSync.Arrived():
	case <-ctx.Done():
		return
	}
	log := r.agent.log
	for ctx.Err() == nil {
		versions, err := r.store.ConcludeFirstSync(ctx)
		if err != nil {
			log.Debug("first sync not concluded", "error", err) // the store has an alarm, or stops
			pause.For(ctx, time.Second)
			continue
		}
		voided.set(versions)
		r.awaitFirstValues(ctx)
		if err := r.firstSync.End(); err != nil {
			log.Warn("end of the first sync not saved: this host waits for another one at its next start", "error", err)
		}
		return
	}
}

// awaitFirstValues waits for the values that follow the blocks of a sync, for as long as they keep coming. Otherwise the first
// list would have only some of them. The store knows which ones it lacks after that.
func (r *running) awaitFirstValues(ctx context.Context) {
	fewest, since := r.store.CountMissing(), time.Now()
	for fewest > 0 && time.Since(since) < valuesWait && pause.For(ctx, startPoll) {
		if missing := r.store.CountMissing(); missing < fewest {
			fewest = missing
			since = time.Now()
		}
	}
}

// awaitFounding holds back the calls to a host that is about to found its network, so that the first one finds it ready.
func (r *running) awaitFounding(ctx context.Context) {
	r.waitWhileNew(ctx, func(passed time.Duration) bool {
		o := r.node.Outlook()
		return o.Founding && passed < foundingWait || o.Looking && passed < lookingWait
	})
}

// awaitFirstSync holds back the end of `systemctl start`, so that the next line of a script finds the values.
func (r *running) awaitFirstSync(ctx context.Context) {
	r.waitWhileNew(ctx, func(passed time.Duration) bool {
		isMember := r.store.Policy().Member(record.KeyOf(r.agent.key))
		switch {
		case isMember && r.node.Outlook().Answered:
			return passed < startWait
		case isMember || r.invitation.Key != nil:
			return passed < lonelyWait
		}
		return passed < strangerWait
	})
	if r.firstSync.Pending() && r.store.Policy() != nil && ctx.Err() == nil { // without a policy it has an alarm
		r.agent.log.Warn(firstsync.Cause, "why", strings.Join(r.joining(), "; "))
	}
}

// awaitCatchUp is awaitFirstSync for a host that is not new. systemd fetches a unit's credentials only once, so they must not be from
// before a rotation. Mirrors wait for a sync however long it takes, but a boot must not.
func (r *running) awaitCatchUp(ctx context.Context) {
	if len(r.membersToHear()) <= 1 {
		return
	}
	awaitComplete(ctx, r.caughtUp.Synced, r.store.CountMissing)
}

// awaitComplete waits up to catchUpWait for a sync, and for all values that are known to be missing. Their holders may be behind a relay.
func awaitComplete(ctx context.Context, synced func() bool, missing func() int) {
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	for !synced() || missing() > 0 {
		if !pause.For(ctx, startPoll) {
			return
		}
	}
}

// waitWhileNew returns when this host is not new any more, or it is not worth waiting for that.
func (r *running) waitWhileNew(ctx context.Context, worthIt func(passed time.Duration) bool) {
	began := time.Now()
	for r.firstSync.Pending() && ctx.Err() == nil && worthIt(time.Since(began)) {
		select {
		case <-r.firstSync.Ended():
		case <-time.After(startPoll):
		}
	}
}

// joining returns the lines of `status` for a host that has not synced with another one yet.
func (r *running) joining() []string {
	if r.firstSync.Pending() {
		return r.node.Outlook().Lines
	}
	founded := r.store.Policy().Invited(record.KeyOf(r.agent.key)) || r.firstSync != nil
	if !founded || r.store.EverSynced() {
		return nil
	}
	return append([]string{"this host has founded the network alone, and has met nobody yet"}, r.node.Outlook().Lines...)
}
