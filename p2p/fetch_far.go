package p2p

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/dial"
	"syncagent/p2p/limits"
)

// A value passes only between hosts that may read it, and these may not be connected: the network is large, or has no route between
// them. So a host that waits for a value dials members that may hold it. If that fails, it asks them through relays (query_relay.go),
// which cannot read the value.

const (
	dialsAtOnce = 8 // holders
	dialsUpTo   = 4 // times Options.Connections; a host with more connections uses relays only

	// A boot waits five seconds for missing values. So long after its start, a host looks more often until it finds one to seek, and does
	// not wait for a direct connection before it asks through relays.
	hurryFor   = 5 * time.Second
	hurryEvery = 100 * time.Millisecond

	// Nobody may have the value, for days. These bound what that costs.
	vainAtOnce  = 256                    // holders that are asked in vain
	vainEvery   = 250 * time.Millisecond // after that
	restFailed  = 5 * time.Second        // before a holder is asked again whose answer did not come; others get their turn meanwhile
	restRefused = time.Minute            // the same for one that has refused the question
)

// seeker gets either entries or chunks from members that are not connected, one member at a time. The goroutine of run owns it.
type seeker struct {
	holders     func(connected func(record.PublicKey) bool) record.Holders
	fetch       func(context.Context, *session) (found bool, err error)
	searchFor   func(context.Context, []record.PublicKey) (rest time.Duration)
	routes      *routeTable
	sessions    *sessionTable
	dialer      *dial.Dialer
	connections int // Options.Connections
	log         *slog.Logger

	releases   []func() // of the holders that are being dialled
	vain       *rate.Limiter
	resting    map[record.PublicKey]time.Time // until when
	nextSearch time.Time
}

func (sk *seeker) run(ctx context.Context) {
	sk.vain, sk.resting = rate.NewLimiter(rate.Every(vainEvery), vainAtOnce), map[record.PublicKey]time.Time{}
	defer sk.dial(nil)
	began, waited := time.Now(), false
	for every := hurryEvery; pause.ForBeat(ctx, every); {
		h := sk.holders(sk.sessions.hasMember)
		likely := slices.Concat(shuffled(h.Authors), shuffled(h.Readers))
		starts := time.Since(began) < hurryFor
		hurries := starts && len(sk.sessions.members()) > 0 // a search without a relay would only delay the next one
		mayConnect := sk.dial(likely)
		waited = mayConnect && !waited && !hurries // a direct connection gets one round to come up: it is faster, and serves later values too
		if !waited {
			sk.askThroughRelays(ctx, slices.Concat(likely, shuffled(h.Others)))
		}
		every = fetchEvery
		if starts && len(likely) == 0 {
			every = hurryEvery
		}
	}
}

// dial has the first of the holders dialled, in place of those of the last call. It reports whether any has not failed yet.
func (sk *seeker) dial(holders []record.PublicKey) (mayConnect bool) {
	last := sk.releases
	sk.releases = nil
	if len(holders) > 0 && len(sk.sessions.members()) < dialsUpTo*sk.connections {
		for _, k := range holders[:min(len(holders), dialsAtOnce)] {
			sk.releases = append(sk.releases, sk.dialer.Need(k.PeerID()))
			mayConnect = mayConnect || sk.dialer.Failure(k.PeerID()) == ""
		}
	}
	for _, release := range last {
		release()
	}
	return mayConnect
}

// askThroughRelays asks the holders to which a way is known, and then looks for ways to the others.
func (sk *seeker) askThroughRelays(ctx context.Context, holders []record.PublicKey) {
	maps.DeleteFunc(sk.resting, func(_ record.PublicKey, until time.Time) bool { return time.Now().After(until) })
	unknown := sk.askKnown(ctx, holders)
	if len(unknown) == 0 || time.Now().Before(sk.nextSearch) {
		return
	}
	rest := sk.searchFor(ctx, unknown)
	if len(sk.askKnown(ctx, unknown)) > 0 {
		sk.nextSearch = time.Now().Add(rest)
	}
}

// askKnown asks the holders to which a way is known, and returns the others.
func (sk *seeker) askKnown(ctx context.Context, holders []record.PublicKey) (unknown []record.PublicKey) {
	for _, k := range holders {
		route, _ := sk.routes.lookUp(k)
		_, rests := sk.resting[k]
		switch {
		case ctx.Err() != nil || sk.sessions.hasMember(k):
		case route == nil:
			unknown = append(unknown, k)
		case !rests && sk.vain.Tokens() >= 1:
			sk.ask(ctx, route)
		}
	}
	return unknown
}

func (sk *seeker) ask(ctx context.Context, route *session) {
	s := newSession(route.key, member) // one of its own: questions must not get its patience
	s.over = route.over
	s.line.SetPatience(limits.Lull)
	found, err := sk.fetch(ctx, s)
	s.mu.Lock()
	asked := s.hello != nil || err != nil
	s.mu.Unlock()
	if asked && !found {
		sk.vain.Allow()
	}
	if err == nil {
		return
	}
	sk.log.Debug("not fetched through a relay", "peer", s.id, "relay", s.over.id, "err", err)
	rest := restFailed
	if errors.Is(err, codec.ErrRefused) {
		rest = restRefused
	}
	sk.resting[s.key] = time.Now().Add(rest)
}
