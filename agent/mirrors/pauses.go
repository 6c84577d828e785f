package mirrors

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/sync/mirror"
)

// pauses remembers how far the paused mirrors had come, also across restarts. It is safe for concurrent use.
type pauses struct {
	file string
	log  *slog.Logger

	mu   sync.Mutex
	list []pausedMirror
}

type pausedMirror struct {
	Dir    string     `json:"dir"`
	Prefix string     `json:"prefix"`
	End    serviceEnd `json:"end"`
}

func openPauses(file string, log *slog.Logger) *pauses {
	p := &pauses{file: file, log: log}
	if err := readJSON(file, &p.list); err != nil {
		p.list = nil
		log.Warn("paused mirrors count as out of date: their record cannot be read", "error", err)
	}
	return p
}

// note records the paused mirrors of next. Call it while the mirrors of before still run. It blocks on the disk.
func (p *pauses) note(before, next *group, now time.Time) {
	known := p.all()
	var list []pausedMirror
	for _, one := range next.list {
		if !one.paused {
			continue
		}
		m := pausedMirror{Dir: one.target, Prefix: one.Status().Prefix}
		if i := slices.IndexFunc(known, func(k pausedMirror) bool { return k.Dir == m.Dir && k.Prefix == m.Prefix }); i >= 0 {
			m = known[i]
		} else {
			m.End = m.endIn(before, now)
		}
		list = append(list, m)
	}
	if slices.Equal(list, known) {
		return
	}
	p.mu.Lock()
	p.list = list
	p.mu.Unlock()
	if err := writeJSON(p.file, list); err != nil {
		p.log.Warn("state of paused mirrors not saved", "error", err)
	}
}

// endIn returns how far the mirror has come in a group. If it does not run there, it may lack anything.
func (m pausedMirror) endIn(g *group, now time.Time) serviceEnd {
	for _, one := range g.list {
		if one.target != m.Dir || one.Status().Prefix != m.Prefix {
			continue
		}
		s := one.state()
		current := s.word() == mirror.StateOK && s.status.GetPending() == 0 && s.status.GetWaits() == "" && s.status.GetUnchecked() == ""
		return serviceEnd{Time: now, FilesBehind: !current, Refused: s.status.GetVerdict().GetResult() != apiv1.Verdict_RESULT_PASSED}
	}
	return serviceEnd{Time: now, FilesBehind: true}
}

func (p *pauses) all() []pausedMirror {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.list
}
