package mirrorset

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

const (
	// To find the rollouts, the names of all paths are read. That may take this share of the time, within the next two bounds.
	searchShare    = 1000
	searchEveryMin = 5 * time.Second
	searchEveryMax = overdueAfter / 2
)

// rolloutWatch finds rollouts that nobody continues. Their age is that of a value, so restarts do not reset it. One goroutine uses it.
type rolloutWatch struct {
	prefixes []string // of the rollouts at the last search
	view     [32]byte // the digest of the store before that
	next     time.Time
}

// abandoned returns the message for each rollout that has been without a driver for too long, by its prefix. Only those count that
// concern the files of this host, whose prefixes are shown, or that it has driven last. No time counts before began, see waits.
func (w *rolloutWatch) abandoned(store *crdtstore.Store, self record.PublicKey, began time.Time, shown func() []string) (map[string]string, error) {
	view, _ := store.View() // before the snapshot, so that no later change counts as searched
	searchIsDue := view != w.view && !time.Now().Before(w.next)
	if !searchIsDue && len(w.prefixes) == 0 {
		return nil, nil
	}
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	if searchIsDue {
		if err := w.search(snap, view); err != nil {
			return nil, err
		}
	}
	messages := map[string]string{}
	for _, prefix := range w.prefixes {
		last, driver, err := lastSignOf(snap, prefix)
		if errors.Is(err, crdtstore.ErrNotFound) { // it has ended
			continue
		}
		if err != nil {
			return nil, err
		}
		now, since := store.AgentTime(), driver.SilentSince(last.Version.HLC.Time())
		if min(now.Sub(since), now.Sub(began)) <= overdueAfter {
			continue
		}
		if last.Author == self || slices.ContainsFunc(shown(), func(p string) bool { return record.Overlap(p, prefix) }) {
			messages[prefix] = "nobody has continued this rollout since " + since.UTC().Format(time.RFC3339) +
				", so hosts may run different files: syncagent rollout status " + shell.Quote(prefix)
		}
	}
	return messages, nil
}

// search looks for rollouts.
func (w *rolloutWatch) search(snap *crdtstore.Snapshot, view [32]byte) error {
	start := time.Now()
	prefixes, err := snap.Rollouts("/")
	w.next = start.Add(min(max(searchShare*time.Since(start), searchEveryMin), searchEveryMax))
	if err == nil {
		w.prefixes, w.view = prefixes, view
	}
	return err
}

// lastSignOf returns the last value that the driver of a rollout has written, and what it has said. That is the plan if the other one is
// missing. Any host that may write the prefix can put anything there, and the rollout is in the way of others all the same.
func lastSignOf(snap *crdtstore.Snapshot, prefix string) (last crdtstore.Item, driver rollout.Driver, err error) {
	plan, err := snap.Get(rollout.PlanPath(prefix), false)
	if err != nil {
		return last, driver, err
	}
	last, err = snap.Get(rollout.DriverPath(prefix), true)
	if errors.Is(err, crdtstore.ErrNotFound) {
		return plan, driver, nil
	}
	_ = json.Unmarshal(last.Value, &driver) // see above
	return last, driver, err
}
