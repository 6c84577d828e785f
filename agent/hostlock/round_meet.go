package hostlock

import (
	"context"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/restartlock"
	"syncagent/internal/sys/pause"
)

// This file lets a host meet the others before it first asks for a restart lock. A host registers for a lock by writing its value, and
// asks only the hosts whose values it has received. So two hosts that register together could miss each other, and both take the lock.

const (
	// meetTime is how long one call of meet waits for values to arrive.
	meetTime = 3 * time.Second
	// maxDialled is how many hosts meet dials. If more hosts have the rights for the lock, it asks only those that are connected.
	maxDialled = 32
)

// meet waits until this host and each host that may take part in the lock have received each other's value. The path and the version are
// those of this host's value. A host that does not answer is left out, since it may have nothing to do with the lock.
//
// If the time runs out while this host lacks the value of another, meet returns that host, and must be called again.
func (r *rounds) meet(ctx context.Context, ownPath string, ownVersion record.Version) (unseen restartlock.Blocker) {
	hosts := r.hostsToMeet()
	for end := time.Now().Add(meetTime); ; {
		byHost := askAll(ctx, r.network, ownPath, hosts)
		unseen = restartlock.Blocker{}
		var remaining []otherHost
		for _, h := range hosts {
			answer := byHost[h.key]
			if answer == nil {
				continue
			}
			lacksTheirs := answer.Own.Compare(r.store.VersionAt(h.path)) > 0
			theyLackOurs := answer.Asker.Compare(ownVersion) < 0
			if lacksTheirs {
				unseen = restartlock.Blocker{Host: h.Host, Cause: restartlock.Behind}
			}
			if lacksTheirs || theyLackOurs {
				remaining = append(remaining, h)
			}
		}
		hosts = remaining
		if len(hosts) == 0 || time.Now().After(end) || !pause.For(ctx, roundAsking) {
			return unseen
		}
	}
}

// hostsToMeet returns the other hosts that the policy lets take part in the lock, whether or not they have registered.
func (r *rounds) hostsToMeet() (hosts []otherHost) {
	rights := r.store.Policy()
	for _, key := range rights.Members() {
		if key != r.store.Self() && !restartlock.Lacks(rights, key, r.prefix) {
			name := rights.Alias(key)
			hosts = append(hosts, otherHost{Name: name, key: key, path: restartlock.Path(r.prefix, name)})
		}
	}
	if len(hosts) > maxDialled {
		connected := r.network.Connected()
		hosts = slices.DeleteFunc(hosts, func(h otherHost) bool { return !slices.Contains(connected, h.key) })
	}
	return hosts
}
