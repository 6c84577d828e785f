package mirrorset

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/rollout"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// This file tells a mirror whose check or command has failed how far the other mirrors of the host are with the same writes. parts.go in
// package trigger has the rule by which it waits for them.

const (
	partSample = 16          // paths that stand for the part of one mirror, which takes a write as a whole
	waiterKept = time.Minute // far longer than the pause between two questions
)

// partWaiters knows which mirrors wait for other parts, so that they do not wait for each other. The zero value is ready, and safe for
// concurrent use.
type partWaiters struct {
	mu    sync.Mutex
	asked map[string]time.Time // by journal: when the mirror was last told to go on waiting
}

func (w *partWaiters) note(journal string, waits bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.asked, func(other string, at time.Time) bool { return other == journal || time.Since(at) > waiterKept })
	if !waits {
		return
	}
	if w.asked == nil {
		w.asked = map[string]time.Time{}
	}
	w.asked[journal] = time.Now()
}

// waitsSince reports whether a mirror has found nothing new at some time, or later.
func (w *partWaiters) waitsSince(journal string, t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	at, waits := w.asked[journal]
	return waits && !at.Before(t)
}

// answerParts answers at once, apart from the moment that it gives services to say how far they are.
func (s *Set) answerParts(q *apiv1.PartsQuestion) (*apiv1.PartsAnswer, error) {
	others := slices.DeleteFunc(s.list(), func(one listed) bool {
		o := one.Outline()
		return o.Journal == q.GetJournal() || o.Mode == string(mirror.ModePush)
	})
	parts, err := s.partsIn(others, q.GetPaths())
	if err != nil {
		return nil, err
	}
	var asked []progress.PathVersion
	for _, p := range slices.Concat(parts...) {
		asked = append(asked, p.PathVersion)
	}
	s.ask(asked, false)

	answer, began := &apiv1.PartsAnswer{}, time.UnixMilli(q.GetBeganMs())
	for i, one := range others {
		switch s.stateOfPart(one, parts[i]) {
		case partPlaced:
			answer.Placed++
			answer.Arrived = answer.GetArrived() || !one.State().Changed.Before(began)
		case partPending:
			answer.Pending = answer.GetPending() || !s.partWaiters.waitsSince(one.Outline().Journal, began)
		}
	}
	s.partWaiters.note(q.GetJournal(), answer.GetPending() && !answer.GetArrived())
	return answer, nil
}

// partState is how far a mirror is with its part of a write. The greatest state of its paths is that of the part.
type partState int

const (
	partNone    partState = iota // the mirror has no such files
	partPlaced                   // they are in place, if only on trial
	partPending                  // they may still come
	partStopped                  // they are refused or held, or the mirror does not run
)

func (s *Set) stateOfPart(one listed, part []question) (all partState) {
	comesBack := sync.OnceValue(func() bool { return !one.State().StoppedForTrial }) // that trial may wait for the asking mirror
	for _, q := range part {
		f := s.fileOf(one, q, comesBack)
		if !f.Mirrored {
			continue
		}
		f.Trial = false // other mirrors see such a file
		switch reached := stageOf(&f, q); {
		case reached.Stage >= progress.StageMirrored:
			all = max(all, partPlaced)
		case reached.Fault.IsZero():
			all = max(all, partPending)
		default:
			all = partStopped
		}
	}
	return all
}

// partsIn returns, for each of some mirrors, a sample of the paths that have changed in one write with any of the given paths.
func (s *Set) partsIn(mirrors []listed, paths []string) ([][]question, error) {
	if len(mirrors) == 0 {
		return nil, nil
	}
	snap, err := s.o.Store.Files().Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	view := snap.(*staging.View)
	removed, err := s.removedByRollouts(view)
	if err != nil {
		return nil, err
	}
	writes := map[record.ID]bool{}
	for _, path := range paths {
		v := state.VersionInFiles(view, path)
		if plan, byRollout := removed[path]; v.IsZero() && byRollout {
			v = plan
		} else if v.IsZero() {
			v, _, _ = view.Shown(path) // of the delete; an invalid path has none
		}
		writes[v.Write] = true
	}

	parts := make([][]question, len(mirrors))
	for i, one := range mirrors {
		takes, outline := one.Selection(), one.Outline()
		add := func(write record.ID, q question) {
			if writes[write] && len(parts[i]) < partSample && takes(q.Path) {
				parts[i] = append(parts[i], q)
			}
		}
		addItems := func(visible bool) func(crdtstore.Item) error {
			return func(item crdtstore.Item) error {
				add(item.Version.Write, question{Path: item.Path, Version: item.Version, shown: item.Version, visible: visible})
				return nil
			}
		}
		for _, prefix := range outline.Reads() {
			if err := errors.Join(view.Names(prefix, addItems(true)), view.Deleted(prefix, addItems(false))); err != nil {
				return nil, err
			}
		}
		for path, plan := range removed {
			if outline.Rollouts {
				add(plan.Write, question{Path: path, rollouts: true, plan: plan})
			}
		}
	}
	return parts, nil
}

// removedByRollouts returns the paths that rollouts remove on this host, with the version of the plan. One write has put that plan and the
// new values.
func (s *Set) removedByRollouts(view *staging.View) (map[string]record.Version, error) {
	prefixes, err := view.Rollouts("/")
	removed := map[string]record.Version{}
	for _, prefix := range prefixes {
		path := rollout.PlanPath(prefix)
		plan, _, _ := view.Shown(path) // removedBy has nothing if that fails
		if !s.isReached(path) {
			continue
		}
		for _, target := range s.removedBy(path) {
			removed[target] = plan
		}
	}
	return removed, err
}
