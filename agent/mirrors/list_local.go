package mirrors

import (
	"cmp"
	"context"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// local lists a mirror of the configuration. It calls the mirror directly: the long poll of a service would slow a wait for many paths.
type local struct {
	one  *Mirror
	gate *waveGate // nil: its changes do not wait for other hosts
}

func (g *group) listed() []listed {
	all := make([]listed, len(g.list))
	for i, one := range g.list {
		all[i] = local{one, g.gates[one]}
	}
	return all
}

func (l local) outline() outline {
	one := l.one
	now := one.Snapshot()
	o := outline{
		name: one.title, dir: now.Status.Dir, journal: now.Identity.Journal, mode: one.mode, prefix: now.Status.Prefix,
		rollouts: takesRollouts(one.mode), gate: l.gate, paused: one.paused, stalled: one.stalled() != "",
	}
	if one.single {
		o.dir = one.target
	}
	if one.value != nil {
		o.value = one.value.Path
	}
	if one.template != nil {
		o.dir, o.prefix, o.uses = one.rendered.Destination, cmp.Or(one.rendered.Prefix, "/"), one.template.UsedPaths()
	}
	if one.ownLock != nil {
		o.lock = one.ownLock.Prefix()
	}
	o.key = o.dir
	return o
}

func (l local) state() state { return l.complete(l.one.state()) }

func (l local) stateWithChanges() state {
	at := l.one.Snapshot()
	now := l.complete(l.one.stateAt(at))
	now.changes = l.one.changesAt(at)
	now.aside, now.good = nil, l.one.lastGood()
	return now
}

// complete adds what the agent knows of the mirror.
func (l local) complete(now state) state {
	now.key, now.guarded = now.status.GetDir(), l.one.guarded
	now.include, now.exclude = l.one.Patterns()
	now.addGate(l.gate)
	if l.one.template != nil {
		now.uses = l.one.template.UsedPaths()
	}
	return now
}

func (l local) selection() func(path string) bool {
	if l.one.template != nil {
		return below(l.one.template.UsedPaths())
	}
	return l.one.Takes
}

func below(prefixes []string) func(path string) bool {
	return func(path string) bool { return record.AnyCovers(prefixes, path) }
}

// mayHave also serves a paused mirror, which answers an erasure from its files.
func (l local) mayHave() (prefixes []string, ask bool) {
	if l.one.template == nil || !l.one.paused {
		o := l.outline()
		return o.reads(), true
	}
	for key := range l.one.template.LastValues() { // what it read before the pause
		prefixes = append(prefixes, cmp.Or(strings.TrimSuffix(key, "/"), "/"))
	}
	return prefixes, true
}

func (l local) ask(q filesQuestion) {
	if !q.awaited {
		return
	}
	for _, p := range q.of {
		l.one.hurry(p.Path, p.Version)
	}
}

func (l local) file(p progress.PathVersion, visible bool) fileState {
	return l.one.file(p.Path, p.Version, visible)
}

func (l local) do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	return l.one.do(ctx, c)
}
