package gates

import (
	"errors"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A mirror says what it holds back, but it knows nothing of a write that is still on its way, or that waits behind a slow command. Its
// silence would pass that write. So the host of a new directory names its recent versions, and a witness looks at its files for them.

const (
	recentAge = time.Hour // of the versions that a fill names
	// serviceLooks is how often a witness asks a service that is slow to answer. Each look takes a quarter of a second.
	serviceLooks = 4
)

// recentVersions returns the newest versions and deletes below some prefixes, as the files of this host know them. The list has
// state.MaxPaths entries only if it may lack lasting values; then the last one is the oldest. Values with a TTL come last, since their
// heartbeats would crowd the others out.
func recentVersions(store staging.Store, prefixes []string) ([]mirror.Planned, error) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	var lasting, expiring []mirror.Planned
	note := func(item crdtstore.Item) error {
		p := mirror.Planned{Path: item.Path, Version: item.Version}
		switch {
		case time.Since(p.Version.HLC.Time()) > recentAge, record.Reserved(p.Path):
		case item.Expires.IsZero():
			lasting = append(lasting, p)
		default:
			expiring = append(expiring, p)
		}
		return nil
	}
	for _, prefix := range prefixes {
		if err := errors.Join(snap.List(prefix, false, note), snap.Deleted(prefix, note)); err != nil {
			return nil, err
		}
	}
	state.SortNewestFirst(lasting)
	lasting = slices.Compact(lasting) // prefixes may overlap
	if len(lasting) >= state.MaxPaths {
		return lasting[:state.MaxPaths], nil
	}
	state.SortNewestFirst(expiring)
	for _, p := range expiring[:min(len(expiring), state.MaxPaths-1-len(lasting))] {
		p.Version = store.FirstVersion(p.Path, p.Version, record.ID{})
		lasting = append(lasting, p)
	}
	return lasting, nil
}

// recentFor returns those of some recent versions that a host may read, for a question to it.
func (g *Gate) recentFor(host record.PublicKey, recent []mirror.Planned) []*apiv1.WaitingValue {
	rights := g.Store.Policy()
	readable := slices.DeleteFunc(slices.Clone(recent), func(p mirror.Planned) bool { return !rights.MayReadPath(host, p.Path) })
	return g.forOtherHosts(state.WaitingValues(readable))
}

// alikeBefore is alikeForFill, and counts the recent versions that a mirror has not noticed as held back. It returns false if a mirror may
// lack more versions than the list has.
func (h *Host) alikeBefore(steps []string, recent []mirror.Planned) (mirrors []fillState, complete bool, err error) {
	if len(recent) == 0 {
		return h.alikeForFill(steps), true, nil
	}
	stored, err := state.StoredAt(h.Store, state.PlannedPaths(recent))
	if err != nil {
		return nil, false, err
	}
	rolledOut, err := state.RolledOutAt(h.Store, stored)
	if err != nil {
		return nil, false, err
	}
	var of []progress.PathVersion
	for _, p := range recent {
		of = append(of, progress.PathVersion{Path: p.Path, Version: stored[p.Path].Version})
	}
	files := h.answeredFiles(steps, of) // first: a version that goes on trial in between is then among those held back
	mirrors, complete = h.alikeForFill(steps), true
	for i := range mirrors {
		m := &mirrors[i]
		held := map[string]bool{}
		for _, p := range m.Good.Behind {
			held[p.Path] = true
		}
		m.Good.Behind = slices.Clone(m.Good.Behind) // the last report of a service has it too
		for n, f := range files[m.gate.dir] {
			p := recent[n]
			had, lacks := lacksVersion(&f, p.Version, stored[p.Path])
			if _, byRollout := rolledOut[p.Path]; lacks && m.Good.Known && !held[p.Path] && !byRollout {
				m.Good.Behind = append(m.Good.Behind, mirror.Planned{Path: p.Path, Had: had})
				complete = complete && n < state.MaxPaths-1
			}
		}
	}
	return mirrors, complete, nil
}

// answeredFiles returns how far the mirrors with certain waves are with some versions, by the names of their gates.
func (h *Host) answeredFiles(steps []string, of []progress.PathVersion) map[string][]state.File {
	files := map[string][]state.File{}
	for range serviceLooks {
		answered := true
		for _, m := range h.alike(steps, of) {
			files[m.gate.dir] = m.files
			answered = answered && !slices.ContainsFunc(m.files, func(f state.File) bool { return f.Unanswered })
		}
		if answered {
			break
		}
	}
	return files
}

// lacksVersion reports whether a file is known to be older than a version or delete, and returns the version that it has; zero for no file.
// Stored is what the store of this host shows, which may be older or newer than that.
func lacksVersion(f *state.File, v record.Version, stored state.Stored) (had record.Version, lacks bool) {
	had, known := f.LiveVersion()
	switch {
	case !f.Mirrored, !known:
		return had, false
	case had.IsZero():
		deletedSince := stored.Deleted && stored.Version.Compare(v) >= 0
		return had, !deletedSince
	}
	return had, had.Compare(v) < 0
}
