package mirrorset

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/sys/statefile"
	"syncagent/sync/mirror"
)

// pauses remembers how far the paused mirrors had come, also across restarts. A pause replaces a mirror by one that never looks at its
// files, so only the last state before the pause can tell. It is safe for concurrent use.
type pauses struct {
	log *slog.Logger

	mu      sync.Mutex
	file    statefile.File[[]pausedMirror]
	running map[pauseKey]state.StopPoint // by their last states
	paused  map[pauseKey]state.StopPoint // these are in the file
}

// pauseKey names a mirror. With another prefix it has not come anywhere yet.
type pauseKey struct {
	Key    string `json:"dir"` // see state.Outline.Key
	Prefix string `json:"prefix"`
}

type pausedMirror struct {
	pauseKey
	End state.StopPoint `json:"end"`
}

func openPauses(file string, log *slog.Logger) *pauses {
	p := &pauses{log: log, file: statefile.At[[]pausedMirror](file), running: map[pauseKey]state.StopPoint{}, paused: map[pauseKey]state.StopPoint{}}
	saved, err := p.file.Load()
	if err != nil {
		log.Warn("paused mirrors count as out of date: their record cannot be read", "error", err)
		return p
	}
	for _, m := range saved {
		p.paused[m.pauseKey] = m.End
	}
	return p
}

// see takes the state of a mirror. It blocks on the disk if a pause begins or ends.
func (p *pauses) see(key string, status *apiv1.Mirror, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := pauseKey{key, status.GetPrefix()}
	_, wasPaused := p.paused[name]
	isPaused := mirror.State(status.GetState()) == state.Paused
	switch {
	case !isPaused:
		p.running[name] = stopPointOf(status, now)
		delete(p.paused, name)
	case !wasPaused: // one that was not seen running may lack anything
		p.paused[name] = cmp.Or(p.running[name], state.StopPoint{Time: now, FilesBehind: true})
	}
	if isPaused != wasPaused {
		p.save()
	}
}

// stopPointOf returns how far a running mirror has come.
func stopPointOf(m *apiv1.Mirror, now time.Time) state.StopPoint {
	current := mirror.State(m.GetState()) == mirror.StateOK && m.GetPending() == 0 && m.GetWaits() == "" && m.GetUnchecked() == ""
	return state.StopPoint{Time: now, FilesBehind: !current, Refused: m.GetVerdict().GetResult() != apiv1.Verdict_RESULT_PASSED}
}

// of returns how far a paused mirror had come.
func (p *pauses) of(o *state.Outline) state.StopPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.paused[pauseKey{o.Key, o.Prefix}], state.StopPoint{Time: time.Now(), FilesBehind: true})
}

// keepOnly forgets all but some mirrors. It blocks on the disk.
func (p *pauses) keepOnly(mirrors []state.Outline) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isRemoved := func(name pauseKey, _ state.StopPoint) bool {
		return !slices.ContainsFunc(mirrors, func(o state.Outline) bool { return name == pauseKey{o.Key, o.Prefix} })
	}
	maps.DeleteFunc(p.running, isRemoved)
	maps.DeleteFunc(p.paused, isRemoved)
	p.save()
}

// save writes the file if it has changed. The caller holds mu.
func (p *pauses) save() {
	var list []pausedMirror
	for name, end := range p.paused {
		list = append(list, pausedMirror{name, end})
	}
	slices.SortFunc(list, func(a, b pausedMirror) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Prefix, b.Prefix))
	})
	p.file.SaveOrLog(list, p.log.Warn, "state of paused mirrors not saved")
}
