//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"path/filepath"
	"time"

	"syncagent/agent/client"
	"syncagent/agent/registration"
	"syncagent/agent/services/unit"
	"syncagent/sync/spec"
)

// A *look* compares the host with the file in force, and repairs it. It parses and verifies everything, so an idle host makes none.
//
// A look that leaves nothing open depends only on the agent (news.go) and on some files (host.inputs), and the next one is due when they
// change. While something is open, such as a clash, a masked unit or a trial that waits, a look is always due: its end need not show in
// either place.

// longestIdle limits the time between two looks, for what the agent has no event for: a further signature of the policy in force, and a
// version of a copy that arrives after its successor.
const longestIdle = time.Hour

// lookout makes the looks of a follower. Only one goroutine may use it.
type lookout struct {
	env     *Env
	log     *slog.Logger
	locks   *gate
	left    *leftovers
	probers *registration.Probers
	news    *agentNews

	started bool      // a look has started all services
	logged  string    // the last error
	looked  time.Time // when the last look ended
	inputs  stamps    // at the end of the last look; nil: it has left something open
	// settled says that the look before had the same inputs. So the last one has read them as they are, and they are old enough for any
	// further write to change their stamps.
	settled bool
}

// sight is what a look has found.
type sight struct {
	known        bool // the groups are
	groups       []string
	waitsForLock bool
}

// newLookout returns a lookout that must be closed. It reports leftovers through files.
func newLookout(ctx context.Context, env *Env, files *client.Client, log *slog.Logger) *lookout {
	return &lookout{
		env: env, log: log, locks: &gate{ctx: ctx, env: env}, left: &leftovers{agent: files}, probers: newProbers(env, log),
		news: &agentNews{agent: env.Agent},
	}
}

func (l *lookout) close() {
	l.news.close()
	l.probers.Stop()
	l.left.close()
}

// isDue reports whether a look may find anything to do.
func (l *lookout) isDue() bool {
	unchanged := l.settled && l.news.isQuiet() && l.inputs.areCurrent()
	return !unchanged || l.locks.inUse() || l.left.needsRecount() || time.Since(l.looked) > longestIdle
}

// look makes one look, and logs its error if that is new.
func (l *lookout) look(ctx context.Context) (found sight, err error) {
	var registrations []spec.Registration
	var inputs stamps
	var unseen error // why leftovers may be missing from the status
	l.news.forget()
	err = withHost(ctx, l.env, func(h *host) error {
		err := h.follow(ctx, !l.started)
		found = sight{known: true, groups: h.groups, waitsForLock: h.Waits != nil}
		registrations = h.registrations()
		unseen = l.left.look(ctx, &h.memory)
		inputs = h.inputs()
		return err
	})
	if found.known {
		l.probers.Set(ctx, registrations)
	}
	unreleased := releaseUnused(ctx, l.env, l.locks)
	l.started = l.started || err == nil
	err = cmp.Or(err, unseen)
	if err != nil && ctx.Err() == nil && err.Error() != l.logged {
		l.log.Warn("the services of this host do not follow those of its groups", "error", err)
		l.logged = err.Error()
	}
	if err != nil || unreleased != nil {
		inputs = nil
	}
	if inputs != nil {
		l.news.watch(ctx)
	}
	l.settled = inputs != nil && maps.Equal(inputs, l.inputs)
	l.inputs, l.looked = inputs, time.Now()
	return found, err
}

// inputs returns the files that a look depends on; nil if follow has left something open.
func (h *host) inputs() stamps {
	if h.NotRun != "" || h.Waits != nil || h.nearHandMade {
		return nil
	}
	s := stamps{}
	s.addProtected(h.cfg.File)
	s.add(h.cfg.IdentityFile(), h.cfg.TokenFile())
	s.add(h.cfg.HeldFile()) // the agent adds each mirror that ends without its read right, until the follower's next list
	for _, name := range []string{memoryFile, reportFile, confirmedFile} {
		s.addProtected(filepath.Join(StateDir, name))
	}
	for _, group := range h.groups {
		s.add(filepath.Join(publishedDir(), group))
	}
	s.add(unit.Paths()...)
	return s
}
