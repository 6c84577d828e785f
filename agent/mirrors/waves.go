package mirrors

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/staging"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

const (
	defaultHold   = 10 * time.Second
	wavesAsked    = 2 * time.Second // how long hosts have to answer
	wavesIdle     = 5 * time.Second // how often connected hosts are noted while nothing waits
	wavesMargin   = 5 * time.Second // for commands and questions, in each round
	wavesPaths    = 256             // in one question to a host; if more wait, the newest count
	failingBefore = time.Hour       // a host that has failed for so long before a change says nothing about it
)

// otherHosts are the other hosts of the network. A waveGate asks them what `put --wait` does.
type otherHosts struct{ Options }

// waveGate holds the changes of one mirror until enough other hosts have had them; see package wave.
type waveGate struct {
	*otherHosts
	steps wave.Steps
	hold  time.Duration

	mu    sync.Mutex
	wave  *wave.Turn
	hosts map[wave.ID]p2p.PeerStatus // that were connected at the last look
	asked string                     // what that was about
	last  wave.Verdict
	until time.Time // when it is to be looked at again
}

// newWaveGate returns nil if the changes of a mirror wait for nobody.
func (o *otherHosts) newWaveGate(steps []string, hold time.Duration) *waveGate {
	if len(steps) == 0 {
		return nil
	}
	hold = cmp.Or(hold, defaultHold)
	return &waveGate{otherHosts: o, steps: steps, hold: hold, wave: wave.NewTurn(steps, hold, o.place(o.Store.Self()))}
}

// place is the place of a host in the order of all.
func (o *otherHosts) place(host record.PublicKey) wave.ID {
	return sha256.Sum256(slices.Concat(o.Network[:], host[:]))
}

// run decides about the changes of a mirror until ctx ends.
func (g *waveGate) run(ctx context.Context, one *Mirror) {
	for ctx.Err() == nil {
		change := one.Waiting()
		values := one.valuesOf(change)
		one.values.Store(&values)
		v := g.look(ctx, values)
		one.Decide(change, mirror.Turn{Take: v.Take, Held: v.Held, Why: v.Why})
		select {
		case <-one.Waits():
		case <-time.After(v.Again):
		case <-ctx.Done():
		}
	}
}

// valuesOf returns the values in the store that a change of files follows. For a template they are those that its file was not made
// of; if the template itself was edited on this host, there are none. One goroutine at a time may call it, again and again.
func (one *Mirror) valuesOf(change []mirror.Planned) (values []mirror.Planned) {
	if one.template == nil {
		return change
	}
	now, text := one.template.Values()
	if file, _ := one.Mirror.Progress(one.template.Path()); file.Version == text {
		one.madeOf = now
	}
	if len(change) == 0 {
		return nil
	}
	had := one.madeOf
	for path, v := range now {
		if v != had[path] {
			values = append(values, mirror.Planned{Path: path, Version: v, Had: had[path]})
		}
	}
	for path, v := range had {
		if _, used := now[path]; !used {
			values = append(values, mirror.Planned{Path: path, Had: v})
		}
	}
	return values
}

// duration returns how long a good change takes until it is on all hosts.
func (g *waveGate) duration() time.Duration {
	rights := g.Store.Policy()
	if rights == nil {
		return 0
	}
	return time.Duration(g.steps.Rounds(len(rights.Members()))) * (g.hold + wavesMargin)
}

// look decides about a change. With none it only notes who is connected.
func (g *waveGate) look(ctx context.Context, change []mirror.Planned) wave.Verdict {
	g.mu.Lock()
	defer g.mu.Unlock()
	of, err := g.awaited(change)
	if err != nil { // the agent stops
		return wave.Verdict{Again: wavesIdle, Why: err.Error()}
	}
	now, asked := time.Now(), fmt.Sprint(of)
	if asked == g.asked && now.Before(g.until) {
		return g.last
	}
	g.hosts = map[wave.ID]p2p.PeerStatus{}
	for _, p := range g.Peers() {
		if p.Member && p.Connected {
			g.hosts[g.place(p.Peer)] = p
		}
	}
	connected := slices.Collect(maps.Keys(g.hosts))
	if len(of) == 0 {
		g.wave.Idle()
		g.wave.See(now, connected)
		g.last = wave.Verdict{Take: true, Again: wavesIdle}
	} else {
		g.last = g.wave.Look(now, asked, connected, func(ids []wave.ID) map[wave.ID]wave.Answer { return g.ask(ctx, ids, of) })
		if who, named := g.hosts[g.last.Who]; named {
			g.last.Why = nameOf(who) + " " + g.last.Why
		} else if g.last.Who != (wave.ID{}) {
			g.last.Why = "a host that is not connected any more " + g.last.Why
		}
	}
	g.asked, g.until = asked, time.Now().Add(g.last.Again)
	return g.last
}

func nameOf(p p2p.PeerStatus) string { return cmp.Or(p.Alias, p.Name, p.Peer.String()) }

// awaited returns those versions of a change in which other hosts can go first, the newest first. The others go live at once: what a
// rollout shows or ends, for somebody looks after it; a return to an earlier version, since its author lost the right to write or a
// rollout was taken back; and what somebody confirmed for all hosts.
func (g *waveGate) awaited(change []mirror.Planned) (of []progress.PathVersion, err error) {
	if len(change) == 0 {
		return nil, nil
	}
	snap, err := g.Store.Files().Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	view := snap.(*staging.View)
	for _, p := range change {
		shown, _, err := snap.Shown(p.Path)
		if err != nil {
			return nil, err
		}
		if p.Version.IsZero() {
			p.Version = shown // of the delete
		}
		byRollout, err := view.ByRollout(p.Path, p.Version)
		if err != nil {
			return nil, err
		}
		confirmed, _, err := snap.Shown(record.Confirmation(p.Path, p.Version))
		if err != nil {
			return nil, err
		}
		if !byRollout && p.Version.Compare(p.Had) > 0 && confirmed.IsZero() {
			of = append(of, progress.PathVersion{Path: p.Path, Version: p.Version})
		}
	}
	slices.SortFunc(of, func(a, b progress.PathVersion) int {
		return cmp.Or(b.Version.Compare(a.Version), strings.Compare(a.Path, b.Path))
	})
	return of[:min(len(of), wavesPaths)], nil
}

// ask asks hosts how far they are with these versions, all at the same time.
func (g *waveGate) ask(ctx context.Context, ids []wave.ID, of []progress.PathVersion) map[wave.ID]wave.Answer {
	ctx, cancel := context.WithTimeout(ctx, wavesAsked)
	defer cancel()
	rights, answers := g.Store.Policy(), map[wave.ID]wave.Answer{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, id := range ids {
		host := g.hosts[id].Peer
		readable := slices.DeleteFunc(slices.Clone(of), func(p progress.PathVersion) bool { return !rights.MayReadPath(host, p.Path) })
		all.Go(func() {
			answer := wave.Answer{Kind: wave.Apart}
			if len(readable) > 0 {
				p, err := g.Follow(ctx, host, readable, progress.StageNone)
				if err != nil {
					return
				}
				answer = answerOf(p, readable)
				if answer.Kind == wave.Refused && g.wasFailing(ctx, host, readable[0].Version) {
					answer.Kind = wave.Apart
				}
			}
			mu.Lock()
			defer mu.Unlock()
			answers[id] = answer
		})
	}
	all.Wait()
	return answers
}

// wasFailing reports whether the files or commands of a host have been failing since long before a version.
func (g *waveGate) wasFailing(ctx context.Context, host record.PublicKey, v record.Version) bool {
	answer, err := g.Report(ctx, host)
	report := &apiv1.HostReport{}
	if err != nil || proto.Unmarshal(answer, report) != nil {
		return false
	}
	return slices.ContainsFunc(report.GetAlarms(), func(a *apiv1.Alarm) bool {
		ofFiles := strings.HasPrefix(a.GetCode(), "mirror-") || a.GetCode() == "trigger-failed"
		return ofFiles && v.HLC.Time().Sub(a.GetSince().AsTime()) > failingBefore
	})
}

// idleFaults are parts of the faults of hosts whose files do not follow at present, so that they say nothing about a change. Hosts of
// earlier versions send them, too. waves_test.go keeps them.
var idleFaults = []string{": it is paused", ": the mirror is halted", ": the mirror is failing", ": the directory of the mirror is gone",
	notRunning, "its policy does not let it read all of this"}

// answerOf returns what an answer to the question of `put --wait` says about exactly the versions that were asked about.
func answerOf(p progress.Progress, of []progress.PathVersion) wave.Answer {
	switch {
	case strings.Contains(p.Fault, ": "+mirror.HeldBack):
		return wave.Answer{Kind: wave.Waits}
	case slices.ContainsFunc(idleFaults, func(part string) bool { return strings.Contains(p.Fault, part) }):
		return wave.Answer{Kind: wave.Apart}
	case p.Fault != "":
		why := p.Fault
		if _, rest, ofMirror := strings.Cut(why, ": "); ofMirror && strings.HasPrefix(why, "mirror ") {
			why = rest // its name there says nothing here
		}
		return wave.Answer{Kind: wave.Refused, Fault: why}
	}
	lowest, mirrored := progress.StageTriggered, false
	for i, r := range p.Of {
		if r.Unmirrored && r.Stage >= progress.StageStored {
			continue
		}
		mirrored = true
		if r.Shown != of[i].Version {
			return wave.Answer{Kind: wave.Waits}
		}
		lowest = min(lowest, r.Stage)
	}
	switch {
	case !mirrored:
		return wave.Answer{Kind: wave.Apart}
	case lowest == progress.StageTriggered:
		return wave.Answer{Kind: wave.Well}
	case lowest == progress.StageMirrored:
		return wave.Answer{Kind: wave.Tries}
	}
	return wave.Answer{Kind: wave.Waits}
}
