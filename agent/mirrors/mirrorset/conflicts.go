package mirrorset

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/crdtstore"
	"syncagent/internal/conflict"
	"syncagent/internal/filemode"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
)

const (
	// lateQuiet is how long a path must have got no late version before it is judged: the next one may replace the loser.
	lateQuiet = time.Second
	// lateAtMost replaces lateQuiet while a peer has blocks that this host lacks.
	lateAtMost = time.Minute
	// authorWait is how long a report waits for the author of a loser whose content is not here.
	authorWait = 10 * time.Second
	// contentWait replaces authorWait while the author is connected, and so can send the content.
	contentWait = 2 * time.Minute
)

// conflicts hands the conflicts of this host to its mirrors, and reports those that they have saved; see package conflict. It is safe
// for concurrent use.
type conflicts struct {
	o       Options
	reports *conflictReports

	mu      sync.Mutex
	awaited map[conflict.ID]awaitedContent
}

type awaitedContent struct {
	since    time.Time
	recalled bool
}

// openConflicts must be called before the store runs: the first sync may bring a loser.
func openConflicts(o Options, file string) *conflicts {
	return &conflicts{o: o, reports: openConflictReports(file, o.Log, o.Store.NoticeConflicts), awaited: map[conflict.ID]awaitedContent{}}
}

// answer serves a mirror of a prefix, which has files for the paths that it takes.
func (c *conflicts) answer(ctx context.Context, prefix string, takes func(path string) bool, r conflict.Request) ([]conflict.Conflict, error) {
	now := c.o.Store.AgentTime()
	c.reports.share(prefix, now)
	foreign := func(one conflict.Conflict) bool { return !takes(one.Path) }
	switch {
	case len(r.Found) > 0:
		return c.screen(slices.DeleteFunc(r.Found, foreign))
	case len(r.Saved) > 0:
		saved := slices.DeleteFunc(r.Saved, foreign)
		if err := c.markExposed(saved); err != nil {
			return nil, err
		}
		c.reports.add(saved, c.nameOf(c.o.Store.Self()), now)
		return nil, c.o.Store.CloseConflicts(ctx, saved)
	}
	return c.noticed(ctx, prefix, takes, now)
}

// markExposed sets Exposed of some conflicts.
func (c *conflicts) markExposed(saved []conflict.Conflict) error {
	snap, err := c.o.Store.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	for i, one := range saved {
		lost, unread := snap.Version(one.Path, one.Other)
		shown, absent := snap.Get(one.Path, false)
		saved[i].Exposed = !one.OwnLost && unread == nil && absent == nil && filemode.Private(lost.Mode) && !filemode.Private(shown.Mode)
	}
	return nil
}

func (c *conflicts) nameOf(host record.PublicKey) string {
	labels := kv.Labels{Policy: c.o.Store.Policy()}
	return labels.Name(host)
}

// screen returns those conflicts of a mirror that count and are new, with the name of the other host.
func (c *conflicts) screen(found []conflict.Conflict) (open []conflict.Conflict, err error) {
	store := c.o.Store.Steady()
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, one := range found {
		other, err := snap.Version(one.Path, one.Other)
		if errors.Is(err, crdtstore.ErrNotFound) || errors.Is(err, crdtstore.ErrCorrupt) {
			continue // it has just become void, or has an alarm of its own
		}
		if err != nil {
			return nil, err
		}
		ownWrite := other.Author == store.Self() // the mirror may have published it just before a crash
		mayWin := store.Policy().MayWrite(store.Self(), c.o.Network.Tags(one.Path))
		losesFile := one.OwnLost && one.Kind == conflict.EditToEdit
		counts := losesFile || (mayWin && !ownWrite)
		if counts && !c.reports.has(one.ID) {
			one.Host = c.nameOf(other.Author)
			open = append(open, one)
		}
	}
	return open, nil
}

// noticed returns conflicts that the store has noticed, and has the losers fetched that are not here.
func (c *conflicts) noticed(ctx context.Context, prefix string, takes func(string) bool, now time.Time) (open []conflict.Conflict, err error) {
	peers := sync.OnceValue(func() []p2p.PeerStatus {
		return slices.DeleteFunc(c.o.Peers(), func(p p2p.PeerStatus) bool { return !p.Connected })
	})
	ripe := func(path string, arrived time.Time) bool {
		quiet := lateQuiet
		if slices.ContainsFunc(peers(), func(p p2p.PeerStatus) bool { return p.Lag > 0 }) {
			quiet = lateAtMost
		}
		return takes(path) && now.Sub(arrived).Abs() >= quiet // the clock may have been reset
	}
	var recall []conflict.ID
	var reported []conflict.Conflict // but not closed, as after a crash
	count := 0
	err = c.o.Store.Conflicts(ctx, prefix, ripe, func(one conflict.Conflict, author record.PublicKey) bool {
		if c.reports.has(one.ID) {
			reported = append(reported, one)
			return true
		}
		var waits, fetch bool
		if one.Elsewhere {
			waits, fetch = c.await(one.ID, author, slices.ContainsFunc(peers(), func(p p2p.PeerStatus) bool { return p.Peer == author }))
		}
		if fetch {
			recall = append(recall, one.ID)
		}
		if !waits {
			one.Host = c.nameOf(author)
			open = append(open, one)
		}
		count++
		return count < conflict.MaxBatch
	})
	for _, id := range recall {
		err = errors.Join(err, c.o.Store.Recall(ctx, map[string]record.Version{id.Path: id.Other}))
	}
	return open, errors.Join(err, c.o.Store.CloseConflicts(ctx, reported))
}

// await reports whether a conflict still waits for its loser's content, and whether to ask for that now. Only a connected author is
// sure to have it, and a value that stays missing would raise an alarm. In a large network, the author has to be dialled for that.
func (c *conflicts) await(id conflict.ID, author record.PublicKey, connected bool) (waits, fetch bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, known := c.awaited[id]
	if !known && !connected && c.o.Dial != nil {
		time.AfterFunc(authorWait, c.o.Dial(author))
	}
	fetch = connected && !a.recalled
	if !known || fetch {
		a = awaitedContent{since: time.Now(), recalled: fetch}
		c.awaited[id] = a
	}
	if connected {
		return time.Since(a.since) < contentWait, fetch
	}
	return time.Since(a.since) < authorWait, false
}

// expire forgets old reports, and the conflicts for which no mirror has asked.
func (c *conflicts) expire(ctx context.Context) {
	c.mu.Lock()
	maps.DeleteFunc(c.awaited, func(_ conflict.ID, a awaitedContent) bool { return time.Since(a.since) > 2*contentWait })
	c.mu.Unlock()
	now := c.o.Store.AgentTime()
	c.reports.expire(now)
	_ = c.o.Store.ExpireConflicts(ctx, now.Add(-sharedFor)) // the store has an alarm for rows that it cannot read
}

// sharePrefixes has conflicts noticed for all known mirrors in mode both, since one that is paused or has not started cannot ask.
func (s *Set) sharePrefixes() {
	for _, m := range s.states() {
		prefix, err := record.CleanPrefix(m.Status.GetPrefix())
		if err == nil && m.Status.GetMode() == string(mirror.ModeBoth) {
			s.conflicts.reports.share(prefix, s.o.Store.AgentTime())
		}
	}
}

// Conflicts implements fleet.Mirrors.
func (s *Set) Conflicts() (notices []*apiv1.Alarm, total uint64) {
	return s.conflicts.reports.notices(s.o.Store.AgentTime())
}

// serve is answer for a message. Reads reports whether the caller may read a path.
func (c *conflicts) serve(ctx context.Context, q *apiv1.ConflictQuestion, reads func(path string) bool) (*apiv1.ReportMirrorResponse, error) {
	prefix, badPrefix := record.CleanPrefix(q.GetPrefix())
	patterns, badPatterns := filter.New(q.GetInclude(), q.GetExclude())
	found, badFound := state.ConflictsOf(q.GetFound())
	saved, badSaved := state.ConflictsOf(q.GetSaved())
	if err := errors.Join(badPrefix, badPatterns, badFound, badSaved); err != nil {
		return nil, kv.BadRequest("conflicts: %v", err)
	}
	takes := func(path string) bool {
		below := path != prefix && record.Covers(prefix, path) && !record.HiddenBelow(prefix, path)
		return below && patterns.Takes(record.Relative(prefix, path)) && reads(path)
	}
	open, err := c.answer(ctx, prefix, takes, conflict.Request{Found: found, Saved: saved})
	if err != nil {
		return nil, err
	}
	return &apiv1.ReportMirrorResponse{Conflicts: &apiv1.ConflictAnswer{Open: state.ConflictMessages(open)}}, nil
}
