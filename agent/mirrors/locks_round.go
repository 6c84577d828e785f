package mirrors

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/agent/internal/fleet"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
	"syncagent/internal/selfpath"
	"syncagent/p2p"
)

// This file runs the rounds that package restartlock describes.

const (
	roundAsking  = 50 * time.Millisecond  // between rounds while this host's request is on its way
	roundWaiting = 250 * time.Millisecond // while another host blocks it
	roundIdle    = 2 * time.Second        // otherwise; somebody may remove or overwrite its value
	// answersKept is how long answers serve to explain a wait. They never serve to take the lock.
	answersKept = 5 * time.Second
	// maxDialled is how many hosts without a value a new one dials to meet them. If there are more, it meets those that are connected.
	maxDialled = 32
)

// lockRounds keeps the value of this host for one lock. One goroutine uses it.
type lockRounds struct {
	all *locks
	l   *hostLock

	met     bool                // see meet
	unmet   restartlock.Blocker // why the last call of meet has failed
	askedAt time.Time
	answers map[record.PublicKey]*restartlock.Answer // of that time
	silent  map[record.PublicKey]time.Time           // since when
}

// run ends with ctx, or when the host no longer takes part and its values are gone.
func (r *lockRounds) run(ctx context.Context) {
	r.hinder("its agent has yet to catch up with other hosts", "")
	select {
	case <-r.all.o.CatchUp.done: // somebody may have removed this host while it was off
	case <-ctx.Done():
		return
	}
	for logged := ""; ; {
		next, err := r.round(ctx)
		if err != nil && ctx.Err() == nil {
			r.hinder("it cannot keep its value", err.Error())
			if err.Error() != logged {
				logged = err.Error()
				r.all.o.Log.Warn("the value of a restart lock cannot be kept", "lock", r.l.prefix, "error", err)
			}
			next = roundIdle
		}
		if next == 0 || !r.l.wake.WaitOr(ctx, time.After(next)) {
			return
		}
	}
}

// publish changes what the users of the lock are told.
func (r *lockRounds) publish(change func(*hostLock)) {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	l := r.l
	known, denied, held, why := l.known, l.denied, l.held, l.why
	change(l)
	if l.why != why {
		r.all.o.Log.Debug("the reason of a wait for a restart lock has changed", "lock", l.prefix, "reason", l.why)
	}
	if l.known != known || l.denied != denied || l.held != held || l.why != why {
		r.all.notify()
	}
}

// hinder publishes a cause on this host; see restartlock.Hindered.
func (r *lockRounds) hinder(cause, detail string) {
	r.publish(func(l *hostLock) { l.why, l.stuck = restartlock.Hindered(l.prefix, cause, detail), false })
}

// round returns the time until the next one; zero: there is none.
func (r *lockRounds) round(ctx context.Context) (next time.Duration, err error) {
	all, prefix := r.all, r.l.prefix
	own, takesPart, leaves := r.needs()
	denied := restartlock.Lacks(all.o.Store.Policy(), all.o.Store.Self(), prefix)
	switch {
	case !takesPart:
		return r.withdraw(ctx)
	case leaves:
		r.hinder("it has left", "it takes part again when its agent restarts")
		return roundIdle, nil
	case denied:
		r.publish(func(l *hostLock) { l.denied, l.why = true, all.whyDenied(prefix) })
		return roundIdle, nil
	}
	v, err := all.read(prefix, own.Wants)
	if err != nil {
		return 0, err
	}
	if v.removed && own.Holds {
		r.lose()
		return roundAsking, nil
	}
	own.Shown, own.Version = v.own.Value, v.own.Version
	r.met = r.met && !own.Version.IsZero()
	own.Wants = own.Wants && r.met
	value, blocker := r.decide(ctx, own, v)
	if !r.met && !own.Holds {
		blocker = r.unmet
	}
	version := own.Version
	if value != own.Shown || version.IsZero() {
		version, err = all.write(ctx, v.path, value)
		if err != nil {
			return 0, err
		}
	}
	r.publish(func(l *hostLock) {
		l.known, l.denied, l.why = true, false, blocker.Explain(prefix)
		l.stuck = blocker.Lasts()
		if own.Wants {
			l.blocked = ""
		}
		l.version, l.since, l.others = version, version.HLC.Time(), v.keys()
		if value.Phase == restartlock.Holds && !own.Holds {
			l.held = true
		}
	})
	if !own.Wants {
		r.watch(ctx, v)
	}
	if !r.met && !own.Holds {
		r.unmet = r.meet(ctx, v.path)
		r.met = r.unmet.Cause == restartlock.NoCause && ctx.Err() == nil
		return roundAsking, nil
	}
	switch {
	case value.Phase == restartlock.Asks && (version != own.Version || time.Since(version.HLC.Time()).Abs() < answersKept):
		return roundAsking, nil
	case own.Wants, r.isWanted():
		return roundWaiting, nil
	}
	return roundIdle, nil
}

// needs returns what the users of the lock need. It gives back a lock that none of them has come for.
func (r *lockRounds) needs() (own restartlock.Own, takesPart, leaves bool) {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	l := r.l
	wants := l.anyUser((*lockUse).waits)
	l.held = l.held && (wants || l.anyUser(func(u *lockUse) bool { return u.Holds }))
	own.Holds = l.held
	own.Wants = wants && !l.held && time.Since(l.gaveBack) >= lockRest
	own.Forced = l.anyUser(func(u *lockUse) bool { return u.Forced })
	return own, l.mirrored || wants || l.anyUser((*lockUse).mayBeDown), r.all.leaving > 0
}

func (r *lockRounds) isWanted() bool {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.l.anyUser((*lockUse).waits)
}

// lose gives up a lock whose value somebody has removed, since another host may have taken it. The application may still be down.
func (r *lockRounds) lose() {
	r.all.o.Log.Warn("this host has lost a restart lock, because its value was removed", "lock", r.l.prefix)
	r.publish(func(l *hostLock) {
		for _, u := range l.users {
			u.Holds, u.Forced, u.Grant = false, u.mayBeDown(), ""
		}
		l.held, r.all.unsaved = false, true
		_ = r.all.save() // the next look repeats it
	})
}

// withdraw deletes the values of a host that no longer takes part, and then forgets the lock.
func (r *lockRounds) withdraw(ctx context.Context) (next time.Duration, err error) {
	all := r.all
	all.writing.Lock()
	defer all.writing.Unlock()
	gone, err := all.deleteValues(ctx, r.l.prefix)
	if err != nil || !gone {
		return roundIdle, err
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if r.l.mirrored || len(r.l.users) > 0 {
		return roundWaiting, nil
	}
	delete(all.byPrefix, r.l.prefix)
	all.unsaved = true
	return 0, nil
}

// decide asks the other hosts, unless their values block this one anyway.
func (r *lockRounds) decide(ctx context.Context, own restartlock.Own, v lockView) (restartlock.Value, restartlock.Blocker) {
	value, blocker := restartlock.Decide(own, r.withAnswers(v.others))
	blocked := blocker.Cause != restartlock.NoCause && blocker.Cause != restartlock.Behind && blocker.Cause != restartlock.Silent
	if !own.Wants || (blocked && time.Since(r.askedAt) < answersKept) {
		return value, blocker
	}
	began := time.Now()
	r.answers = r.all.askAll(ctx, v.path, v.others)
	r.askedAt = time.Now()
	silent := map[record.PublicKey]time.Time{}
	for _, h := range v.others {
		if r.answers[h.key] != nil {
			continue
		}
		silent[h.key] = r.silent[h.key]
		if silent[h.key].IsZero() {
			silent[h.key] = r.all.lastHeard(h.key, began)
		}
	}
	r.silent = silent
	return restartlock.Decide(own, r.withAnswers(v.others))
}

// watch finds the host that would block this one, for its status. It asks the others only while a change waits for its waves here.
func (r *lockRounds) watch(ctx context.Context, v lockView) {
	r.all.mu.Lock()
	watched := !r.l.held && time.Since(r.l.watched) < heldLook
	r.all.mu.Unlock()
	var blocker restartlock.Blocker
	if watched {
		_, blocker = r.decide(ctx, restartlock.Own{Wants: true}, v)
	} else {
		r.answers, r.silent, r.askedAt = map[record.PublicKey]*restartlock.Answer{}, nil, time.Time{}
		for _, h := range v.others {
			r.answers[h.key] = &restartlock.Answer{}
		}
		_, blocker = restartlock.Decide(restartlock.Own{Wants: true}, r.withAnswers(v.others))
	}
	if !blocker.Lasts() {
		blocker = restartlock.Blocker{}
	}
	r.publish(func(l *hostLock) { l.blocked = blocker.Explain(l.prefix) })
}

func (r *lockRounds) withAnswers(others []lockHost) []restartlock.Host {
	hosts := make([]restartlock.Host, len(others))
	for i, h := range others {
		hosts[i] = h.Host
		hosts[i].Answer, hosts[i].SilentSince = r.answers[h.key], r.silent[h.key]
	}
	return hosts
}

// meet exchanges values with the hosts that may take part. Otherwise hosts that register together could miss each other. One that does
// not answer in time is left out, since it may have nothing to do with the lock. It returns a host whose value this one still lacks.
func (r *lockRounds) meet(ctx context.Context, path string) (unseen restartlock.Blocker) {
	all, prefix := r.all, r.l.prefix
	rights := all.o.Store.Policy()
	var hosts []lockHost
	for _, key := range rights.Members() {
		if key != all.o.Store.Self() && !restartlock.Lacks(rights, key, prefix) {
			hosts = append(hosts, lockHost{key: key, path: restartlock.Path(prefix, rights.Alias(key))})
		}
	}
	if len(hosts) > maxDialled {
		peers := all.o.Peers()
		hosts = slices.DeleteFunc(hosts, func(h lockHost) bool {
			return !slices.ContainsFunc(peers, func(p p2p.PeerStatus) bool { return p.Peer == h.key && p.Connected })
		})
	}
	for end := time.Now().Add(wavesAsked); ; {
		answers := all.askAll(ctx, path, hosts)
		unseen = restartlock.Blocker{}
		hosts = slices.DeleteFunc(hosts, func(h lockHost) bool {
			a := answers[h.key]
			lacks := a != nil && a.Own.Compare(all.shownAt(h.path)) > 0
			if lacks {
				unseen = restartlock.Blocker{Host: restartlock.Host{Name: rights.Alias(h.key)}, Cause: restartlock.Behind}
			}
			return a == nil || (!lacks && a.Asker.Compare(r.registered()) >= 0)
		})
		if len(hosts) == 0 || time.Now().After(end) || !pause.For(ctx, roundAsking) {
			return unseen
		}
	}
}

func (r *lockRounds) registered() record.Version {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.l.version
}

// askAll returns the answers of the hosts that give one in time. Path is that of this host's value.
func (all *locks) askAll(ctx context.Context, path string, hosts []lockHost) map[record.PublicKey]*restartlock.Answer {
	answers := make([]*restartlock.Answer, len(hosts))
	inParallel(len(hosts), func(i int) {
		ctx, cancel := all.network.forQuestion(ctx, hosts[i].key)
		defer cancel()
		// A host asks its mirrors, and so vouchesFor, only about a version that it has.
		p, err := all.o.Follow(ctx, hosts[i].key, []progress.PathVersion{{Path: path}, {Path: hosts[i].path, Version: hosts[i].Version}}, progress.StageNone)
		switch {
		case err != nil || len(p.Of) != 2:
		case p.Fault != "": // see vouchesFor
			answers[i] = &restartlock.Answer{Own: p.Of[1].Shown}
		default:
			answers[i] = &restartlock.Answer{Asker: p.Of[0].Shown, Own: p.Of[1].Shown}
		}
	})
	byHost := make(map[record.PublicKey]*restartlock.Answer, len(hosts))
	for i, h := range hosts {
		byHost[h.key] = answers[i]
	}
	return byHost
}

var _ fleet.Absences = (*p2p.Node)(nil)

// lastHeard returns since when a host is known to be silent, which it was at the latest at a time.
func (all *locks) lastHeard(host record.PublicKey, latest time.Time) time.Time {
	if absences, ok := all.o.Hearing.(fleet.Absences); ok {
		if at := absences.LastHeard()[host]; !at.IsZero() && at.Before(latest) {
			return at
		}
	}
	return latest
}

// whyDenied names the rules that this host needs.
func (all *locks) whyDenied(prefix string) string {
	name := all.o.Store.Policy().Alias(all.o.Store.Self())
	if !selfpath.IsName(name) {
		return restartlock.Hindered(prefix, "the policy has no name for it", "")
	}
	read, write := restartlock.Rules(name, prefix)
	return restartlock.Hindered(prefix, "the policy does not let it take part", fmt.Sprintf("it needs the rules `%s` and `%s`, or the same for its group", read, write))
}

// write sets the value of this host.
func (all *locks) write(ctx context.Context, path string, v restartlock.Value) (record.Version, error) {
	all.writing.Lock()
	defer all.writing.Unlock()
	all.mu.Lock()
	leaves, err := all.leaving > 0, all.save() // a lock that is not in the file would never be deleted
	all.mu.Unlock()
	if leaves {
		return record.Version{}, errLeaves
	}
	if err != nil {
		return record.Version{}, err
	}
	return all.o.Store.Write(ctx, []crdtstore.Op{{Path: path, Value: []byte(v.String())}})
}
