package fleet

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// An import that changes one value may leave a million as they are, and a host may still refuse one of those. Asking every host about
// each would take minutes. So a host first sends its report, and is asked only about the versions that the report leaves in doubt.
// Deletes are always in doubt, because a healthy mirror leaves a file there that it did not write. deletes.go makes them cheap.

// States of an apiv1.Mirror.
const (
	mirrorOK   = "ok"
	mirrorGone = "gone"
)

// doubt says which versions a host may lack. The zero value stands for none.
type doubt struct {
	store bool        // its store may lack any
	files []fileDoubt // its mirrors may not have brought these to the stage
	splay time.Duration

	reported bool                          // the host has sent a report
	deletes  map[progress.PathVersion]bool // their files may still be there
	list     deleteList                    // covers them; may be nil
}

// fileDoubt is about the versions below a prefix that were written after some time.
type fileDoubt struct {
	prefix string
	after  time.Time
	vague  bool // the mirror may have none of the paths below the prefix, so it vouches for no removal
}

func (d doubt) inFiles(p progress.PathVersion) bool {
	return slices.ContainsFunc(d.files, func(f fileDoubt) bool {
		return record.Covers(f.prefix, p.Path) && p.Version.HLC.Time().After(f.after)
	})
}

// stoppedWith reports whether the only doubts about a path are those of mirrors that had this version when they stopped.
func (d doubt) stoppedWith(p progress.PathVersion) bool {
	return !d.inFiles(p) && slices.ContainsFunc(d.files, func(f fileDoubt) bool { return !f.vague && record.Covers(f.prefix, p.Path) })
}

// inMirrors reports whether the answer of the host's mirrors about a version counts.
func (d doubt) inMirrors(p progress.PathVersion) bool {
	return d.inFiles(p) || d.deletes[p] && !d.stoppedWith(p)
}

// deletesAmong returns the versions that need a file to be gone.
func (q *Querier) deletesAmong(placed []progress.PathVersion) (map[progress.PathVersion]bool, error) {
	deletes := map[progress.PathVersion]bool{}
	snap, err := q.values.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	for _, p := range placed {
		shown, visible, err := snap.Shown(p.Path)
		if err != nil {
			return nil, err
		}
		if !visible && shown == p.Version {
			deletes[p] = true
		}
	}
	return deletes, nil
}

// mirrorsBehind returns files_behind and commands_behind of a HostReport.
func mirrorsBehind(mirrors []*apiv1.Mirror, mayRead func(prefix string) bool) (files, commands []string) {
	for _, m := range mirrors {
		prefix := prefixOrRoot(m.GetPrefix())
		if m.GetMode() == api.ModeTemplate || !mayRead(prefix) { // a template in the store may lie outside the prefix
			prefix = "/"
		}
		switch {
		case m.GetState() == mirrorGone, m.GetState() == MirrorPaused: // stoppedOf says since when
		case m.GetState() != mirrorOK, m.GetPending() > 0, m.GetWaits() != "", m.GetUnchecked() != "":
			files = append(files, prefix)
		case m.GetVerdict().GetResult() != apiv1.Verdict_RESULT_PASSED:
			commands = append(commands, prefix)
		}
	}
	return files, commands
}

// stoppedOf returns stopped_mirrors of a HostReport.
func stoppedOf(mirrors Mirrors, mayRead func(prefix string) bool) []*apiv1.StoppedMirror {
	all := mirrors.Stopped()
	singles := slices.Collect(maps.Values(mirrors.SingleValues()))
	for _, m := range all {
		switch {
		case mayRead(m.GetPrefix()):
		case slices.Contains(singles, m.GetPrefix()): // unlike a directory, it has nothing that the asker may read
			m.Prefix = ""
		default:
			m.Prefix = "/"
		}
	}
	return all
}

// nameSingleValues gives the alarms of stopped single files the path of their value, in place of the prefix above it.
func nameSingleValues(alarms []*apiv1.Alarm, mirrors Mirrors) {
	values := mirrors.SingleValues()
	for _, a := range alarms {
		if a.GetCode() == alarmcode.MirrorGone || a.GetCode() == alarmcode.MirrorStalled {
			a.Prefix = cmp.Or(values[a.GetSubject()], a.GetPrefix())
		}
	}
}

// fileDoubts returns what the mirrors of a host may not have brought to a stage.
func fileDoubts(r *apiv1.HostReport, stage progress.Stage) (all []fileDoubt) {
	if stage == progress.StageStored {
		return nil
	}
	prefixes := r.GetFilesBehind()
	if stage == progress.StageTriggered {
		prefixes = slices.Concat(prefixes, r.GetCommandsBehind())
	}
	for _, prefix := range prefixes {
		all = append(all, fileDoubt{prefix: prefixOrRoot(prefix)})
	}
	for _, m := range r.GetStoppedMirrors() {
		d := fileDoubt{prefix: prefixOrRoot(m.GetPrefix()), vague: m.GetPrefix() == ""}
		wasBehind := m.GetFilesBehind() || m.GetRefused() && stage == progress.StageTriggered
		if !wasBehind {
			d.after = m.GetSince().AsTime()
		}
		all = append(all, d)
	}
	for _, a := range r.GetAlarms() {
		switch a.GetCode() {
		case alarmcode.MirrorPaused: // a restart raises it again, so its time is not that of the pause
			prefix := prefixOrRoot(a.GetPrefix())
			describes := func(m *apiv1.StoppedMirror) bool { return prefixOrRoot(m.GetPrefix()) == prefix }
			if !slices.ContainsFunc(r.GetStoppedMirrors(), describes) {
				all = append(all, fileDoubt{prefix: prefix})
			}
		case alarmcode.MirrorGone, alarmcode.MirrorStalled: // it keeps the files that it had
			vague := a.GetPrefix() == ""
			if a.GetCode() == alarmcode.MirrorGone { // the list of stopped mirrors is more exact
				vague = len(r.GetStoppedMirrors()) > 0
			}
			all = append(all, fileDoubt{prefix: prefixOrRoot(a.GetPrefix()), after: a.GetSince().AsTime(), vague: vague})
		case alarmcode.MirrorIncomplete, alarmcode.MirrorHeld, alarmcode.MirrorHalted, alarmcode.MirrorFailing, alarmcode.TriggerFailed:
			if a.GetCause() != alarmcode.CauseEmptyList { // that keeps no value out of the file
				all = append(all, fileDoubt{prefix: prefixOrRoot(a.GetPrefix())})
			}
		}
	}
	return all
}

// prefixOrRoot returns "/" for a prefix that was withheld, or is invalid.
func prefixOrRoot(text string) string {
	prefix, err := record.CleanPrefix(text)
	if err != nil {
		return "/"
	}
	return prefix
}

// doubtOf asks a host for its report. One that does not answer is in no doubt: it is not waited for.
func (q *Querier) doubtOf(ctx context.Context, host record.PublicKey, own *apiv1.HostReport, stage progress.Stage) doubt {
	if host == q.own.Self {
		return doubt{files: fileDoubts(own, stage), splay: splayOf(own), reported: true}
	}
	r, err := q.own.askReport(ctx, host)
	if err != nil {
		return doubt{}
	}
	sameBlocks := r.GetBlocks() == own.GetBlocks() || q.own.peer(host).GetEqual()
	complete := sameBlocks && r.GetMissingEntries() == 0 && r.GetPolicySerial() == own.GetPolicySerial()
	return doubt{store: !complete, files: fileDoubts(r, stage), splay: splayOf(r), reported: true}
}

func splayOf(r *apiv1.HostReport) time.Duration {
	return time.Duration(min(r.GetSplayMs(), maxWait.Milliseconds())) * time.Millisecond
}

// lackedBy asks a host once which of the versions in doubt it has not brought to a stage.
func (q *Querier) lackedBy(ctx context.Context, host record.PublicKey, placed []progress.PathVersion, d doubt, stage progress.Stage) (lacked []progress.PathVersion) {
	rights := q.values.Store.Policy()
	asked := &hostProgress{key: host, deletes: d.list}
	for _, p := range placed {
		if (d.store || d.inMirrors(p)) && rights.MayReadPath(host, p.Path) {
			asked.placed = append(asked.placed, p)
		}
	}
	answer, _ := q.ask(ctx, asked, progress.StageNone) // only what it answers counts against it
	for i, r := range answer.Of {
		p := asked.placed[i]
		if r.Stage < progress.StageStored || r.Stage < stage && !r.Unmirrored && d.inMirrors(p) {
			lacked = append(lacked, p)
		}
	}
	return lacked
}

// lag lists the awaited hosts that do not have all versions yet.
type lag struct {
	hosts   []*hostProgress // each with the versions that it lacks
	inDoubt []string        // see WaitResponse
	splay   time.Duration   // the longest of hosts
}

// findLag asks all hosts at the same time.
func (q *Querier) findLag(ctx context.Context, hosts []*hostProgress, placed []progress.PathVersion, stage progress.Stage) (l lag, err error) {
	var deletes map[progress.PathVersion]bool
	if stage > progress.StageStored {
		deletes, err = q.deletesAmong(placed)
		if err != nil {
			return l, err
		}
	}
	list, err := q.listAround(ctx, deletes)
	if err != nil {
		return l, err
	}
	q.own.Peers.DialRest(ctx) // first, because a host that answers late is not waited for
	own := q.own.reportFor(q.own.Self)
	doubts := make([]doubt, len(hosts))
	var all sync.WaitGroup
	for i, h := range hosts {
		all.Go(func() {
			forReport, cancelReport := q.withPatience(ctx, h.key, splayAsked)
			defer cancelReport()
			ctx, cancel := q.withPatience(ctx, h.key, defaultWait)
			defer cancel()
			doubts[i] = q.doubtOf(forReport, h.key, own, stage)
			if doubts[i].reported {
				doubts[i].deletes = deletes
				doubts[i].list = list
			}
			h.placed = q.lackedBy(ctx, h.key, placed, doubts[i], stage)
		})
	}
	all.Wait()
	for i, h := range hosts {
		if doubts[i].store || len(doubts[i].files) > 0 || len(doubts[i].deletes) > 0 {
			l.inDoubt = append(l.inDoubt, h.key.String())
		}
		if len(h.placed) > 0 {
			l.hosts = append(l.hosts, h)
			l.splay = max(l.splay, doubts[i].splay)
		}
	}
	return l, nil
}

// waitUnchanged is Wait for versions that the caller has found in place.
func (q *Querier) waitUnchanged(ctx context.Context, r *apiv1.WaitRequest, placed []progress.PathVersion, stage progress.Stage, timeout time.Duration) (*apiv1.WaitResponse, error) {
	hosts, err := q.membersFor(ctx, r)
	if err != nil {
		return nil, err
	}
	if only := r.GetInDoubt(); len(only) > 0 {
		hosts = slices.DeleteFunc(hosts, func(h *hostProgress) bool { return !slices.Contains(only, h.key.String()) })
	}
	l, err := q.findLag(ctx, hosts, placed, stage)
	if err != nil {
		return nil, err
	}
	if len(l.hosts) == 0 {
		return &apiv1.WaitResponse{Done: ctx.Err() == nil, InDoubt: l.inDoubt}, nil
	}
	caughtUp := goal{stage: stage, of: l.hosts, idleIsEnough: true}
	elsewhere := q.copiesElsewhere(l, stage, int(r.GetAgents()))
	done := func() bool { return caughtUp.reached() || elsewhere.reached() }
	final := func() bool { return done() || caughtUp.final() && elsewhere.final() }
	if r.GetTimeout() == nil && stage == progress.StageTriggered {
		timeout = min(timeout+l.splay, maxWait)
	}
	end := time.Now().Add(timeout)
	waiting, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	followed := slices.Concat(l.hosts, elsewhere.of)
	q.follow(waiting, followed, stage, final)
	q.followHeld(waiting, followed, stage, releaseTime, done)
	if !final() {
		q.lastLook(ctx, followed)
	}
	if !done() {
		q.askActivity(ctx, l.hosts, stage, false)
	}
	out := caughtUp.answer(l.hosts, access.CallerOf(ctx), q.values.Store.Policy())
	out.Done = done()
	if stage > progress.StageStored && !caughtUp.reached() && elsewhere.reached() {
		out = q.answerByPath(ctx, elsewhere, end, true)
	}
	out.InDoubt = l.inDoubt
	return out, nil
}

// copiesElsewhere returns the goal that a number of hosts have what some lack: a wait for that number does not require the others.
// Without a number it is never reached.
func (q *Querier) copiesElsewhere(l lag, stage progress.Stage, copies int) goal {
	g := goal{stage: stage, copies: copies}
	if copies == 0 {
		return g
	}
	seen := map[progress.PathVersion]bool{}
	for _, h := range l.hosts {
		for _, p := range h.placed {
			if !seen[p] {
				seen[p] = true
				g.placed = append(g.placed, p)
			}
		}
	}
	g.of = q.readersOf(g.placed)
	return g
}
