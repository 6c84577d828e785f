package mirrorset

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/statefile"
	"syncagent/sync/mirror"
)

// A mirror behind a stopped change gets lost files back from the store, whose history is shorter than a change may be stopped. So the
// agent has the store keep what its mirrors run. A mirror that follows the store names these versions. One that is paused, down or
// held cannot, so the store keeps what it showed when that began. A file carries both across restarts.

const (
	// releaseLooks is for how many looks a mirror must do without something before it goes. Between two of its sessions a mirror names
	// nothing, and a release cannot be undone.
	releaseLooks = 3
	// removedAfter is how long a mirror may be unknown and still keep its versions. Some services sign off for each restart.
	removedAfter = 10 * time.Minute
)

// keeperStore is the part of staging.Store that a keeper uses.
type keeperStore interface {
	Keep(versions map[record.Version]string, shownAt map[string][]time.Time)
	HistoryEnds(path string, v record.Version) (time.Time, error)
	LastVersion(path string, v record.Version) (record.Version, record.ID)
}

// keptFiles is what the store keeps for one mirror. Its times are agent time.
type keptFiles struct {
	Versions map[string]*keptVersion `json:"versions,omitempty"` // by path
	Uses     []string                `json:"uses,omitempty"`     // the prefixes and paths that it read last
	Frozen   time.Time               `json:"frozen,omitzero"`    // since when it cannot name its versions; zero: it can
	Removed  time.Time               `json:"removed,omitzero"`   // since when the agent does not know it

	thawed int // looks at which it could name them again
	missed int // looks of this run at which it was not known
}

type keptVersion struct {
	Version string    `json:"version"`
	Ends    time.Time `json:"ends,omitzero"` // when other hosts may drop it

	unnamed int // looks since the mirror last named it
}

// keeper tells the store what the mirrors of this host need. One goroutine at a time uses it, but any may call addDeadlines.
type keeper struct {
	store keeperStore
	file  statefile.File[map[string]*keptFiles]
	log   *slog.Logger

	mirrors map[string]*keptFiles
	changed bool // since the store was told

	deadlines atomic.Pointer[map[string]time.Time] // the earliest keptVersion.Ends, by the names of mirrors with waves
}

// openKeeper reads the file. Call it before the store runs: the history may have ended while the agent was off.
func openKeeper(store keeperStore, file string, log *slog.Logger) *keeper {
	k := &keeper{store: store, file: statefile.At[map[string]*keptFiles](file), log: log, mirrors: map[string]*keptFiles{}}
	k.deadlines.Store(&map[string]time.Time{})
	saved, err := k.file.Load()
	if err != nil {
		log.Warn("it is not known any more which versions stopped changes need: old ones may be dropped", "file", file, "error", err)
	}
	for key, its := range saved {
		its = cmp.Or(its, &keptFiles{})
		maps.DeleteFunc(its.Versions, func(_ string, v *keptVersion) bool { return v == nil })
		k.mirrors[key] = its
	}
	if len(saved) > 0 {
		k.tellStore()
	}
	return k
}

// look takes the states of all mirrors, with their changes.
func (k *keeper) look(mirrors []state.Full, now time.Time) {
	present, deadlines := map[string]bool{}, map[string]time.Time{}
	for i := range mirrors {
		m := &mirrors[i]
		key, needsKeeping := keptKey(m.Key, m), mayStayBehind(m)
		if k.mirrors[key] == nil && !needsKeeping {
			continue
		}
		its := cmp.Or(k.mirrors[key], &keptFiles{})
		k.mirrors[key], present[key] = its, true
		k.noteVersions(its, m, goodVersions(m))
		k.noteState(its, m, now)
		if !needsKeeping && namesItsVersions(m) && len(its.Versions) == 0 && its.Frozen.IsZero() {
			delete(k.mirrors, key)
		}
		if m.Gated {
			deadlines[m.Status.GetName()] = its.deadline()
		}
	}
	for key := range k.mirrors {
		if !present[key] {
			k.noteUnknown(key, now)
		}
	}
	k.deadlines.Store(&deadlines)
	k.flush()
}

// keptKey returns the key in keeper.mirrors of a mirror with an Outline.Key and a state.
func keptKey(key string, m *state.Full) string {
	return cmp.Or(key, m.Status.GetDir()) + " " + m.Status.GetPrefix()
}

// has reports whether look needs the state of a mirror even if it cannot stay behind. Key is Outline.Key.
func (k *keeper) has(key string, m *state.Full) bool {
	return len(k.mirrors) > 0 && k.mirrors[keptKey(key, m)] != nil
}

// mayStayBehind reports whether a mirror may run other versions than the store shows.
func mayStayBehind(m *state.Full) bool {
	return m.Guarded || m.Gated || m.Good.Known || m.Status.GetCause() == alarmcode.CauseNoRoom || len(goodVersions(m)) > 0
}

// goodVersions returns the last good versions that the store has replaced, by path.
func goodVersions(s *state.Full) map[string]record.Version {
	runs := map[string]record.Version{}
	for _, p := range slices.Concat(s.Unrendered, s.Aside, s.Waiting, s.Refused, s.Good.Behind) { // the last one knows best
		if !p.Had.IsZero() {
			runs[p.Path] = p.Had
		}
	}
	return runs
}

// namesItsVersions reports whether goodVersions is complete.
func namesItsVersions(s *state.Full) bool {
	return s.Word() == mirror.StateOK || s.Word() == mirror.StateIncomplete && s.Good.Known
}

func (k *keeper) noteVersions(its *keptFiles, m *state.Full, runs map[string]record.Version) {
	if its.Versions == nil {
		its.Versions = map[string]*keptVersion{}
	}
	for path, first := range runs {
		v, _ := k.store.LastVersion(path, first)
		if had := its.Versions[path]; had != nil && had.Version == v.String() {
			had.unnamed = 0
			continue
		}
		ends, _ := k.store.HistoryEnds(path, v) // the store has an alarm for rows that it cannot read
		its.Versions[path] = &keptVersion{Version: v.String(), Ends: ends}
		k.changed = true
	}
	held := m.Word() == mirror.StateHeld && m.Good.Known // backends come and go behind it
	if !namesItsVersions(m) && !held {
		return
	}
	for path, v := range its.Versions {
		if runs[path].IsZero() {
			v.unnamed++
		}
		if v.unnamed >= releaseLooks {
			delete(its.Versions, path)
			k.changed = true
		}
	}
}

func (k *keeper) noteState(its *keptFiles, m *state.Full, now time.Time) {
	k.changed = k.changed || !its.Removed.IsZero()
	its.Removed, its.missed = time.Time{}, 0
	switch {
	case m.Status.GetMode() != api.ModeTemplate:
		uses := []string{m.Source()}
		k.changed = k.changed || (!its.Frozen.IsZero() && !slices.Equal(uses, its.Uses)) // earlier releases kept all neighbours of a single file
		its.Uses = uses
	case namesItsVersions(m), len(its.Uses) == 0:
		its.Uses = m.Uses
	}
	switch {
	case m.Word() == mirror.StateSyncing: // the outcome is not known
	case !namesItsVersions(m):
		k.freeze(its, now)
	case !its.Frozen.IsZero():
		its.thawed++
		if its.thawed >= releaseLooks {
			its.Frozen = time.Time{}
			k.changed = true
		}
	}
}

// freeze notes that a mirror cannot name its versions from now on.
func (k *keeper) freeze(its *keptFiles, now time.Time) {
	if its.Frozen.IsZero() || its.thawed > 0 {
		its.Frozen, its.thawed = now, 0
		k.changed = true
	}
}

func (k *keeper) noteUnknown(key string, now time.Time) {
	its := k.mirrors[key]
	its.missed++
	switch {
	case its.Removed.IsZero():
		its.Removed = now
		k.changed = true
	case now.Sub(its.Removed) >= removedAfter && its.missed >= releaseLooks:
		delete(k.mirrors, key)
		k.changed = true
	}
}

// close freezes all mirrors: one may have stopped a change since the last look, and the agent may stay off for weeks.
func (k *keeper) close(now time.Time) {
	for _, its := range k.mirrors {
		k.freeze(its, now)
	}
	k.flush()
}

// flush passes changes on to the store and the file.
func (k *keeper) flush() {
	if !k.changed && !k.file.Unsaved() {
		return
	}
	k.tellStore()
	k.file.SaveOrLog(k.mirrors, k.log.Warn, "cannot record which versions stopped changes need: a restart may drop old ones")
	k.changed = false
}

func (k *keeper) tellStore() {
	versions, shownAt := map[record.Version]string{}, map[string][]time.Time{}
	for _, key := range slices.Sorted(maps.Keys(k.mirrors)) {
		its := k.mirrors[key]
		for path, kept := range its.Versions {
			v, _ := state.OptionalVersion(kept.Version) // an invalid one keeps nothing
			versions[v] = path
		}
		if its.Frozen.IsZero() {
			continue
		}
		for _, prefix := range its.Uses {
			shownAt[prefix] = append(shownAt[prefix], its.Frozen)
		}
	}
	k.store.Keep(versions, shownAt)
}

// deadline returns when other hosts may drop the first of the versions; zero if that is not known.
func (f *keptFiles) deadline() (first time.Time) {
	for _, v := range f.Versions {
		if v.unnamed == 0 && !v.Ends.IsZero() && (first.IsZero() || v.Ends.Before(first)) {
			first = v.Ends
		}
	}
	return first
}

// stopAlarms are those that a mirror has while a change is stopped.
var stopAlarms = []string{alarmcode.MirrorHeld, alarmcode.MirrorIncomplete, alarmcode.MirrorOverdue, alarmcode.TriggerFailed}

// addDeadlines returns the alarms of a code, by mirror, with what this host cannot promise. A new host needs the block of a version,
// and a writer without that mirror drops the block when it compacts.
func (k *keeper) addDeadlines(code string, alarms map[string]alarm.Alarm) map[string]alarm.Alarm {
	if !slices.Contains(stopAlarms, code) {
		return alarms
	}
	dated := maps.Clone(alarms)
	for name, deadline := range *k.deadlines.Load() {
		if a, raised := dated[name]; raised && !deadline.IsZero() {
			a.Message, a.Deadline = a.Message+reasons.Deadline(deadline), deadline
			dated[name] = a
		}
	}
	return dated
}
