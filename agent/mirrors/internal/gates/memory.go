package gates

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/statefile"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

const (
	ofHost     = ""                  // names the memory that belongs to no gate
	maxSuspect = 4 * state.MaxPaths  // versions of a stopped change that are remembered
	memoryKept = 90 * 24 * time.Hour // after its last change: a mirror may have been removed
)

// waveMemory is what the gates of a host must know after a restart. Each change is on disk before the method returns. If the file is
// lost, mirrors ask the others again. It is safe for concurrent use.
//
// Verdicts are in the journals. Beside the refusals of other hosts, it has five facts that no verdict gives:
//
//   - the versions with which a mirror began to fail, so that a host that was failing before stops nobody (blame.go);
//   - the stopped writes that its mirrors lack, so that no other mirror applies a part of them (writes.go);
//   - the writes that it has stopped on hosts with other paths, so that a repair releases them (repairs.go);
//   - the last repair of a mirror, so that others that have failed with the same write try again once (retries.go);
//   - which host has refused a value with a TTL behind a stopped change, since a retry there may pass (suspended.go).
type waveMemory struct {
	file statefile.File[map[string]*gateMemory] // mu guards it
	log  *slog.Logger

	mu    sync.Mutex
	gates map[string]*gateMemory // by the directory of the mirror
}

type gateMemory struct {
	Changed time.Time `json:"changed"`
	blame

	Change  string       `json:"change,omitempty"` // that waits
	Blocker wave.Blocker `json:"obstacle,omitzero"`
	// The part of that change that the blocker is trying. Once a host has refused it or is lost with it, it is Stopped, and later
	// writes are not added.
	Suspect savedChange `json:"suspect,omitempty"`
	Stopped bool        `json:"stopped,omitempty"`

	Tried     savedChange `json:"tried,omitempty"`     // what the gate has let through since the mirror last worked
	Took      time.Time   `json:"took,omitzero"`       // when it last let a new change through
	Hosts     int         `json:"hosts,omitempty"`     // that took part when it last let a change through
	Announced savedChange `json:"announced,omitempty"` // what the members were told that it has stopped

	RefusedParts []refusedPart `json:"refused_parts,omitempty"` // the oldest first

	Repair repair `json:"repair,omitzero"`

	Suspended suspendedValues `json:"holds,omitempty"` // only of a second gate

	// Only the memory with the name ofHost has these.
	Stops []stop              `json:"stops,omitempty"`
	Held  map[string]writeSet `json:"held,omitempty"` // see claimKept
}

// savedChange has the versions of a change, by path.
type savedChange map[string]string

func savedChangeOf(change []mirror.Planned) savedChange {
	saved := make(savedChange, len(change))
	for _, p := range change {
		saved[p.Path] = p.Version.String()
	}
	return saved
}

// stands reports whether it is a change of which nothing has been replaced.
func (c savedChange) stands(now map[string]record.Version) bool {
	for path, v := range c {
		if now[path].String() != v {
			return false
		}
	}
	return len(c) > 0
}

// isAfter reports whether the change has a later version of a path than v.
func (c savedChange) isAfter(path string, v record.Version) bool {
	own, _ := state.OptionalVersion(c[path]) // a damaged one is none
	return own.Compare(v) > 0
}

// list returns the versions in no order. A damaged one is zero, and so matches nothing.
func (c savedChange) list() (all []progress.PathVersion) {
	for path, text := range c {
		v, _, _ := record.ParseVersion(text)
		all = append(all, progress.PathVersion{Path: path, Version: v})
	}
	return all
}

// newest returns the path with the newest version; the zero value for no change.
func (c savedChange) newest() (newest progress.PathVersion) {
	for _, p := range c.list() {
		if cmp.Or(p.Version.Compare(newest.Version), strings.Compare(newest.Path, p.Path)) > 0 {
			newest = p
		}
	}
	return newest
}

func openWaveMemory(file string, log *slog.Logger) *waveMemory {
	m := &waveMemory{file: statefile.At[map[string]*gateMemory](file), log: log}
	var err error
	m.gates, err = m.file.Load()
	if err != nil {
		log.Warn("what this host knew of changes in waves is lost: it asks the others again", "file", file, "error", err)
	}
	if err != nil || m.gates == nil {
		m.gates = map[string]*gateMemory{}
	}
	maps.DeleteFunc(m.gates, func(_ string, g *gateMemory) bool { return g == nil || time.Since(g.Changed) > memoryKept })
	return m
}

// update calls fn with the memory of a mirror, and saves that if fn returns true.
func (m *waveMemory) update(dir string, fn func(*gateMemory) (changed bool)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	g := cmp.Or(m.gates[dir], &gateMemory{})
	if !fn(g) {
		return
	}
	m.gates[dir], g.Changed = g, time.Now()
	m.save()
}

// save writes the file. The caller has locked mu.
func (m *waveMemory) save() {
	err := m.file.Save(m.gates)
	if err != nil {
		m.log.Error("cannot record the state of waves: after a restart one more host may try a change", "error", err)
	}
}

// took records that a change goes live, whose newest version is first. Before is the verdict on the change before it.
func (m *waveMemory) took(dir string, change []mirror.Planned, hosts int, before progress.Verdict, isDeleted func(path string) bool) {
	m.update(dir, func(g *gateMemory) bool {
		named := state.Remembered(change)
		tried := savedChangeOf(named)
		if slices.ContainsFunc(named, func(p mirror.Planned) bool { return g.Tried[p.Path] != tried[p.Path] }) { // else it was let through before
			g.Took = time.Now()
			g.conclude(before, isDeleted)
			g.risk(named, versionsOf(change), before.Failure.WasDown())
		}
		g.Hosts, g.Change, g.Blocker, g.Suspect, g.Stopped = hosts, "", wave.Blocker{}, nil, false
		if g.FailsAt != "" && len(g.Tried)+len(tried) <= state.MaxPaths { // without a rollback, the earlier files are still live
			replaced := savedChangeOf(change) // of a large change, tried names only a few paths
			for path, v := range g.Tried {
				tried[path] = cmp.Or(replaced[path], v)
			}
		}
		g.Tried = tried
		return true
	})
}

// get returns the memory of a gate. Its lists and maps are replaced, never changed.
func (m *waveMemory) get(dir string) gateMemory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return *cmp.Or(m.gates[dir], &gateMemory{})
}

// complete adds to the snapshot of a gate what is in the memory. The second gate has no blame: it is never told that the mirror works.
func (m *waveMemory) complete(g *gateState) {
	g.gateMemory, g.aside.gateMemory = m.get(g.dir), m.get(g.aside.dir)
	g.aside.blame = blame{}
}

// waits records what a change waits for.
func (m *waveMemory) waits(dir, change string, awaited []mirror.Planned, o wave.Blocker) {
	o.Silent = 0 // a host that starts again gives the blocker its full time
	m.update(dir, func(g *gateMemory) bool {
		changed := g.Blocker != o || g.Change != change && o != wave.Blocker{}
		lost := o.Lost || o.Replaces != wave.ID{}
		switch {
		case (g.Stopped || lost) && g.Suspect.stands(versionsOf(awaited)): // the fault may be in that part, whatever was refused since
			g.Stopped = true
		case (o.Refused || lost || o.Exposed) && len(awaited) <= maxSuspect: // every write counts as the repair of a change that is too large to remember
			g.Suspect, g.Stopped = savedChangeOf(awaited), o.Refused || lost
		default:
			g.Suspect, g.Stopped = nil, false
		}
		g.Change, g.Blocker = change, o
		return changed
	})
}

// blocker returns what waits has recorded, if it was for this change, or names a host that refused an earlier one or may be lost with
// it. Stands says that the change contains all versions that are under suspicion.
func (m *waveMemory) blocker(dir, change string, versions map[string]record.Version) (o wave.Blocker, stands bool) {
	g := m.get(dir)
	o, stands = g.Blocker, g.Suspect.stands(versions)
	switch {
	case g.Change == change:
		o.Exposed = false
	case o.Refused, o.Earlier:
		o.Earlier, o.Refused = true, stands && g.Stopped
		if !stands {
			o.Replaces, o.Lost, o.Exposed = wave.ID{}, false, false
		}
	case !stands:
		o = wave.Blocker{}
	}
	return o, stands
}
