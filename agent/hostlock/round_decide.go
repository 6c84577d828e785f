package hostlock

import (
	"context"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// This file finds out whether another host blocks a restart lock. It collects the answers of the other hosts, and passes them to
// restartlock.Decide, which has the rule.

// answersKept is how long old answers serve to explain a wait. They never serve to take the lock.
const answersKept = 5 * time.Second

// answers has what the other hosts of a lock said when they were last asked.
type answers struct {
	// at is when the last of them had answered or timed out. It is zero if they have not been asked.
	at time.Time
	// byHost has the answer of each host, or nil for a host that gave none.
	byHost map[record.PublicKey]*restartlock.Answer
	// silentSince says, for each host that gave no answer, since when it has been silent. Only messages use it.
	silentSince map[record.PublicKey]time.Time
}

// addTo returns the hosts, each with its answer, as restartlock.Decide needs them.
func (a answers) addTo(others []otherHost) []restartlock.Host {
	hosts := make([]restartlock.Host, len(others))
	for i, h := range others {
		hosts[i] = h.Host
		hosts[i].Answer, hosts[i].SilentSince = a.byHost[h.key], a.silentSince[h.key]
	}
	return hosts
}

// decide returns the value that this host must have next, and the host that keeps it from the lock, if any. If this host wants the lock,
// decide first asks the others, unless their stored values block it anyway and the last answers are recent.
func (r *rounds) decide(ctx context.Context, own restartlock.Own, stored storedLock) (restartlock.Value, restartlock.Blocker) {
	value, blocker := restartlock.Decide(own, r.heard.addTo(stored.others))
	needsAnswers := blocker.Cause == restartlock.NoCause || blocker.Cause == restartlock.Behind || blocker.Cause == restartlock.Silent
	if !own.Wants || (!needsAnswers && time.Since(r.heard.at) < answersKept) {
		return value, blocker
	}
	r.heard = r.askOthers(ctx, stored)
	return restartlock.Decide(own, r.heard.addTo(stored.others))
}

// askOthers asks all other hosts of the lock. A host that gives no answer counts as silent since this host last heard from it, or else
// since the first question that it has missed.
func (r *rounds) askOthers(ctx context.Context, stored storedLock) answers {
	began := time.Now()
	byHost := askAll(ctx, r.network, stored.ownPath, stored.others)
	fresh := answers{at: time.Now(), byHost: byHost, silentSince: map[record.PublicKey]time.Time{}}
	for _, h := range stored.others {
		if byHost[h.key] != nil {
			continue
		}
		since := r.heard.silentSince[h.key]
		if since.IsZero() {
			since = began
			if last := r.network.LastHeard(h.key); !last.IsZero() && last.Before(began) {
				since = last
			}
		}
		fresh.silentSince[h.key] = since
	}
	return fresh
}

// forecast returns the host that would block this one if it wanted the lock, for `syncagent status`. It asks the other hosts only while
// the lock is watched, see ledger.Watch. Otherwise it assumes that all would answer, and goes by their stored values.
func (r *rounds) forecast(ctx context.Context, stored storedLock) restartlock.Blocker {
	wanting := restartlock.Own{Wants: true}
	var blocker restartlock.Blocker
	if r.ledger.isWatched(r.prefix) {
		_, blocker = r.decide(ctx, wanting, stored)
	} else {
		r.heard = answers{byHost: map[record.PublicKey]*restartlock.Answer{}}
		for _, h := range stored.others {
			r.heard.byHost[h.key] = &restartlock.Answer{}
		}
		_, blocker = restartlock.Decide(wanting, r.heard.addTo(stored.others))
	}
	if !blocker.Lasts() {
		return restartlock.Blocker{}
	}
	return blocker
}
