package gates

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/parallel"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A mirror that fills its directory for the first time must not get a change that the others hold back. So it asks what they run.

const (
	fillWitnesses = 3         // hosts whose answers are compared
	maxFillBytes  = 200 << 10 // of an answer, which must fit into a frame
)

// Fill answers a mirror with waves that asks what to fill its directory with. It returns the results of Gate.running, and blocks
// while it asks other hosts.
func (h *Host) Fill(ctx context.Context, r *apiv1.ReportMirrorRequest) (differs map[string]record.Version, known bool, err error) {
	recent, err := recentVersions(h.Store, r.GetPrepare().GetFill())
	if err != nil {
		return nil, false, err
	}
	neighbours, complete, err := h.alikeBefore(r.GetWaves(), recent)
	if err != nil {
		return nil, false, err
	}
	neighbours = slices.DeleteFunc(neighbours, func(other fillState) bool { return !complete || !other.hasAllOf(r) })
	role := roleOf(r.GetTests(), r.GetState().GetTemplate())
	role.Definition = progress.Definition(r.GetState().GetDefinition())
	g := h.NewGate("", state.WaveSettings{Steps: r.GetWaves(), Tests: r.GetTests()})
	return g.running(ctx, r.GetPrepare().GetFill(), recent, role, neighbours)
}

// running returns where the files of other hosts with these waves differ from the store below some prefixes: the version that they
// run, or zero for no file. Known is false if no such host answered. It is an error if they cannot say it, or if none answered and a
// change is known to be stopped. It blocks while it asks.
//
// Recent is the result of recentVersions. Role is that of the asking mirror. Neighbours are mirrors of this host, such as those of
// other pods. They answer if no other host does.
func (g *Gate) running(ctx context.Context, prefixes []string, recent []mirror.Planned, role progress.Role, neighbours []fillState) (differs map[string]record.Version, known bool, err error) {
	hosts := slices.DeleteFunc(g.Peers(), func(p p2p.PeerStatus) bool { return !p.Member })
	slices.SortFunc(hosts, func(a, b p2p.PeerStatus) int { // the last step first: it keeps the old files longest
		x, y := g.place(a.Peer), g.place(b.Peer)
		return bytes.Compare(y[:], x[:])
	})
	question, mayRead := g.fillQuestion(prefixes), func(string) bool { return true }
	own, err := g.memory.withStop(g.Store, &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_NO_MIRROR}, question, mayRead)
	if err != nil {
		return nil, false, err
	}
	doubt := g.stopIn(own, hosts)
	var witnesses []witness
	var unsaid bool
	peers := 0
	note := func(host record.PublicKey, answer *apiv1.FillAnswer, behind []mirror.Planned) {
		switch answer.GetKind() {
		case apiv1.FillAnswer_KIND_WORKS, apiv1.FillAnswer_KIND_FAILS:
			w := witnessOf(host, answer, behind, role)
			witnesses = append(witnesses, w)
			if w.isPeer() {
				peers++
			}
		case apiv1.FillAnswer_KIND_CANNOT_SAY:
			unsaid = true
		}
	}
	var mu sync.Mutex
	began := time.Now()
	for _, some := range g.fillRounds(ctx, hosts) {
		var all sync.WaitGroup
		for _, host := range some {
			all.Go(func() {
				behind, answer := g.askRunning(ctx, host.Peer, prefixes, recent)
				mu.Lock()
				defer mu.Unlock()
				note(host.Peer, answer, behind)
				doubt = cmp.Or(doubt, g.stopIn(answer, hosts))
			})
		}
		all.Wait()
		slow := time.Since(began) >= AskTimeout // more questions would make the others slower still
		if peers >= fillWitnesses || (slow && slices.ContainsFunc(witnesses, witness.works)) {
			break
		}
	}
	g.findUnused(ctx, witnesses, prefixes, role)
	if !slices.ContainsFunc(witnesses, witness.works) {
		here := answerFill(neighbours, question, mayRead)
		behind, _ := state.WaitingOf(here.GetBehind()) // this agent has written the versions
		note(g.Store.Self(), here, behind)
	}
	differs = chooseFill(witnesses)
	switch {
	case unsaid && len(differs) == 0:
		doubt = "other hosts hold back a change of too many paths to name"
	case len(witnesses) > 0:
		return differs, true, nil
	case doubt == "":
		return nil, false, nil
	}
	return nil, false, api.Errorf(api.CodeBusy, "%s%s", doubt, state.StaysEmpty)
}

// fillRounds divides hosts, the last step first, into those that are asked together. A new host of a large network has few connections
// yet, and its searches and questions through relays would all load its bootstrap hosts. So it begins with the nearest hosts of the later
// half, and adds only as many others as it needs.
func (n *waveNetwork) fillRounds(ctx context.Context, hosts []p2p.PeerStatus) (rounds [][]p2p.PeerStatus) {
	const most = parallel.Limit / 2
	if len(hosts) <= most {
		return [][]p2p.PeerStatus{hosts}
	}
	left := slices.Clone(hosts)
	n.sortNearestFirst(ctx, left[:len(left)/2])
	for size := fillWitnesses; len(left) > 0; size++ {
		count := min(size, most, len(left))
		rounds = append(rounds, left[:count])
		left = left[count:]
	}
	return rounds
}

// sortNearestFirst puts the connected hosts first. If they are too few, it asks which hosts are behind one relay, and puts those next.
func (n *waveNetwork) sortNearestFirst(ctx context.Context, hosts []p2p.PeerStatus) {
	const connected, behindOneRelay = 2, 1
	nearness := map[record.PublicKey]int{}
	var others []record.PublicKey
	for _, h := range hosts {
		if h.Connected {
			nearness[h.Peer] = connected
		} else {
			others = append(others, h.Peer)
		}
	}
	if len(nearness) < fillWitnesses && n.Near != nil {
		for _, k := range n.Near(ctx, others) {
			nearness[k] = behindOneRelay
		}
	}
	slices.SortStableFunc(hosts, func(a, b p2p.PeerStatus) int { return nearness[b.Peer] - nearness[a.Peer] })
}

// stopIn says which member has stopped a change by an answer to a fill; empty: none.
func (g *Gate) stopIn(answer *apiv1.FillAnswer, members []p2p.PeerStatus) string {
	const stopped = " stopped a change, and no host with these waves says which files it runs"
	if len(answer.GetStoppedBy()) != len(wave.ID{}) {
		return ""
	}
	host := wave.ID(answer.GetStoppedBy())
	if host == g.place(g.Store.Self()) {
		return "this host" + stopped
	}
	i := slices.IndexFunc(members, func(p p2p.PeerStatus) bool { return g.place(p.Peer) == host })
	if i < 0 {
		return ""
	}
	return NameOfHost(members[i]) + stopped
}

func (g *Gate) fillQuestion(prefixes []string) *apiv1.FillQuestion {
	return &apiv1.FillQuestion{Waves: g.Steps, Tests: g.Tests, Prefixes: prefixes[:min(len(prefixes), state.MaxPaths)]}
}

// witnessOf reads the answer of a host to a new directory with some role.
func witnessOf(host record.PublicKey, answer *apiv1.FillAnswer, behind []mirror.Planned, role progress.Role) witness {
	w := witness{
		host: host, behind: make(map[string]record.Version, len(behind)), fails: answer.GetKind() == apiv1.FillAnswer_KIND_FAILS,
		partial: answer.GetPartial(), sameRole: len(usesWithRole(answer, role)) > 0,
	}
	for _, p := range behind {
		w.behind[p.Path] = p.Had
	}
	return w
}

// usesWithRole returns the mirrors in an answer whose success counts for a role.
func usesWithRole(answer *apiv1.FillAnswer, role progress.Role) []*apiv1.FileUse {
	return slices.DeleteFunc(slices.Clone(answer.GetUses().GetList()), func(use *apiv1.FileUse) bool {
		theirs := progress.Role{Tests: progress.Tests(use.GetTests()), Template: use.GetTemplate(), Definition: progress.Definition(use.GetDefinition())}
		return !theirs.CountsFor(role)
	})
}

// findUnused sets witness.unused. It asks each witness about the paths that only others hold back, so it asks nobody if all agree.
func (g *Gate) findUnused(ctx context.Context, witnesses []witness, prefixes []string, role progress.Role) {
	held, rights := heldBack(witnesses), g.Store.Policy()
	parallel.Each(len(witnesses), func(i int) {
		w := &witnesses[i]
		w.unused = map[string]bool{}
		var asked []string
		for _, path := range held {
			_, holds := w.behind[path]
			switch {
			case holds:
			case !rights.MayReadPath(w.host, path):
				w.unused[path] = true
			case len(asked) < state.MaxPaths: // a sample is enough for a larger change
				w.unused[path] = true
				asked = append(asked, path)
			}
		}
		for _, path := range g.askRun(ctx, w.host, prefixes, asked, role) {
			delete(w.unused, path)
		}
	})
}

// askRun returns those of some paths whose present values a host has run; none if it does not answer. If it has mirrors with the given
// role, only these count.
func (g *Gate) askRun(ctx context.Context, host record.PublicKey, prefixes, paths []string, role progress.Role) (run []string) {
	if len(paths) == 0 {
		return nil
	}
	question := g.fillQuestion(g.readableBy(host, prefixes))
	question.UsesOf = paths
	answer := g.askFill(ctx, host, question)
	uses := usesWithRole(answer, role)
	if len(uses) == 0 {
		uses = answer.GetUses().GetList()
	}
	for _, use := range uses {
		for _, i := range use.GetPaths() {
			if uint64(i) < uint64(len(paths)) {
				run = append(run, paths[i])
			}
		}
	}
	return run
}

// askFill returns nil if the host does not answer.
func (g *Gate) askFill(ctx context.Context, host record.PublicKey, q *apiv1.FillQuestion) *apiv1.FillAnswer {
	ctx, cancel := g.forQuestion(ctx, host)
	defer cancel()
	answer, err := g.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Fill{Fill: q}})
	if err != nil {
		return nil
	}
	return answer.GetFill()
}

// readableBy returns those of some prefixes that a host may read.
func (g *Gate) readableBy(host record.PublicKey, prefixes []string) []string {
	rights := g.Store.Policy()
	return slices.DeleteFunc(slices.Clone(prefixes), func(p string) bool { return !rights.MayReadPath(host, p) })
}

// askRunning asks one host what it runs, and returns the values that it holds back. The answer is nil if it gives none.
func (g *Gate) askRunning(ctx context.Context, host record.PublicKey, prefixes []string, recent []mirror.Planned) ([]mirror.Planned, *apiv1.FillAnswer) {
	readable := g.readableBy(host, prefixes)
	if len(readable) == 0 {
		return nil, nil
	}
	question := g.fillQuestion(readable)
	question.Recent = g.recentFor(host, recent)
	answer := g.askFill(ctx, host, question)
	if answer.GetPartial() { // that host may have missed the news of a stop
		var err error
		answer, err = g.memory.withStop(g.Store, answer, g.fillQuestion(prefixes), func(string) bool { return true })
		if err != nil {
			return nil, nil
		}
	}
	behind, err := state.WaitingOf(answer.GetBehind())
	if err != nil {
		return nil, nil
	}
	return slices.DeleteFunc(behind, func(p mirror.Planned) bool { return !record.AnyCovers(readable, p.Path) }), answer
}

// AnswerFill implements hostquestion.Waves. It says nothing about paths that the member may not read.
func (h *Host) AnswerFill(asker record.PublicKey, q *apiv1.FillQuestion) *apiv1.FillAnswer {
	cannotSay := &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_CANNOT_SAY}
	if max(len(q.GetPrefixes()), len(q.GetUsesOf()), len(q.GetRecent())) > state.MaxPaths {
		return cannotSay
	}
	mayRead := h.ReadableForAsker(asker)
	h.fromOtherHost(q.GetRecent())
	recent, err := state.WaitingOf(q.GetRecent())
	if err != nil {
		return cannotSay
	}
	mirrors, complete, err := h.alikeBefore(q.GetWaves(), recent)
	if err != nil || !complete {
		return cannotSay
	}
	witnesses, err := h.witnessesFor(mirrors, q, mayRead)
	if err != nil { // the agent stops
		return cannotSay
	}
	answer := answerFill(witnesses, q, mayRead)
	answer.Behind = h.forOtherHosts(answer.GetBehind())
	answer, err = h.memory.withStop(h.Store, answer, q, mayRead)
	if err != nil {
		return cannotSay
	}
	return answer
}

// witnessesFor returns those of some mirrors that answer running. A template that a stopped change has not altered is none, unless it
// holds something back: its last good text has the newest values, but no command has seen them.
func (h *Host) witnessesFor(mirrors []fillState, q *apiv1.FillQuestion, mayRead func(path string) bool) ([]fillState, error) {
	if err := h.addFiles(mirrors, q, mayRead); err != nil {
		return nil, err
	}
	var stopped []progress.PathVersion
	for _, one := range h.memory.get(ofHost).Stops {
		if slices.Equal(one.Steps, q.GetWaves()) && one.Tests&q.GetTests()&state.TestsTemplate != 0 {
			stopped = append(stopped, one.Change.list()...)
		}
	}
	var paths []string
	for _, p := range stopped {
		paths = append(paths, p.Path)
	}
	stored, err := state.StoredAt(h.Store, paths)
	stopped = slices.DeleteFunc(stopped, func(p progress.PathVersion) bool {
		return stored[p.Path].Version != p.Version || !record.AnyCovers(q.GetPrefixes(), p.Path) || !mayRead(p.Path)
	})
	if err != nil || len(stopped) == 0 {
		return mirrors, err
	}
	altered := map[string]bool{} // by the name of the gate
	for _, m := range h.alike(q.GetWaves(), stopped) {
		altered[m.gate.dir] = slices.ContainsFunc(m.files, func(f state.File) bool { return f.Mirrored && !f.SameText })
	}
	return slices.DeleteFunc(mirrors, func(m fillState) bool { return len(m.Good.Behind) == 0 && !altered[m.gate.dir] }), nil
}

// addFiles gives mirrors a file for each path in the UsesOf of a question. It is the zero value if the asker may not read the path.
func (h *Host) addFiles(mirrors []fillState, q *apiv1.FillQuestion, mayRead func(path string) bool) error {
	if len(q.GetUsesOf()) == 0 {
		return nil
	}
	stored, err := state.StoredAt(h.Store, q.GetUsesOf())
	if err != nil {
		return err
	}
	var of []progress.PathVersion
	var places []int // of those in the question
	for i, path := range q.GetUsesOf() {
		if now, valid := stored[path]; valid && !record.Reserved(path) && mayRead(path) {
			of = append(of, progress.PathVersion{Path: path, Version: now.Version})
			places = append(places, i)
		}
	}
	files := map[string][]state.File{} // by the name of the gate
	for _, m := range h.alike(q.GetWaves(), of) {
		files[m.gate.dir] = make([]state.File, len(q.GetUsesOf()))
		for i, f := range m.files {
			files[m.gate.dir][places[i]] = f
		}
	}
	for i, m := range mirrors {
		mirrors[i].files = files[m.gate.dir]
	}
	return nil
}

// useForFill returns the role of a mirror, and the places of those of its files whose values its commands have seen.
func (s *gatedState) useForFill() *apiv1.FileUse {
	use := &apiv1.FileUse{Tests: s.gate.Tests, Template: s.Template, Definition: uint64(s.Definition)}
	for i, f := range s.files {
		if f.Mirrored && !f.Missing && !f.SameText {
			use.Paths = append(use.Paths, uint32(i))
		}
	}
	return use
}

// answerFill answers running, for the mirrors of the same kind that work. The answer is partial if they do not cover the prefixes.
func answerFill(mirrors []fillState, q *apiv1.FillQuestion, mayRead func(path string) bool) *apiv1.FillAnswer {
	m, waits := &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_NO_MIRROR}, false
	var scopes []string
	var uses []*apiv1.FileUse
	for _, w := range mirrors {
		overlaps := slices.ContainsFunc(q.GetPrefixes(), func(p string) bool { return mayRead(p) && record.Overlap(p, w.Scope()) })
		if !overlaps || !w.Runs() || !w.Good.Known || q.GetTests()&state.TestsOfMode(w.Status.GetMode()) == 0 {
			continue
		}
		waits = waits || len(w.Waiting) > 0
		kind := apiv1.FillAnswer_KIND_WORKS
		if w.FailsInPlace() {
			kind = apiv1.FillAnswer_KIND_FAILS
			if len(w.Good.Behind) == 0 { // it has never run well
				continue
			}
		}
		proves := roleOf(w.gate.Tests, "").CountsFor(roleOf(q.GetTests(), "")) && w.Status.GetUnchecked() == ""
		if !proves && len(w.Good.Behind) == 0 {
			continue // it may run what the asking mirror would refuse
		}
		behind := slices.Clone(w.Good.Behind)
		behind = slices.DeleteFunc(behind, func(p mirror.Planned) bool { return !record.AnyCovers(q.GetPrefixes(), p.Path) || !mayRead(p.Path) })
		m.Kind, m.Behind = kind, append(m.Behind, state.WaitingValues(behind)...)
		scopes = append(scopes, w.Scope())
		if proves {
			uses = append(uses, w.useForFill())
		}
	}
	if len(scopes) > 0 {
		m.Uses = &apiv1.FileUses{List: uses}
	}
	m.Partial = len(scopes) > 0 && slices.ContainsFunc(q.GetPrefixes(), func(p string) bool { return !record.AnyCovers(scopes, p) })
	switch {
	case proto.Size(m) <= maxFillBytes:
		return m
	case waits:
		return &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_CANNOT_SAY} // a part would be a state that no host runs
	}
	return &apiv1.FillAnswer{Kind: apiv1.FillAnswer_KIND_NO_MIRROR} // a host that refuses everything must not keep new ones empty
}

// hasAllOf reports whether the mirror has all values that another one wants to fill its directory with.
func (s *gatedState) hasAllOf(r *apiv1.ReportMirrorRequest) bool {
	has := []string{s.Status.GetPrefix()}
	switch {
	case s.Status.GetMode() == api.ModeTemplate:
		has = s.Uses
	case len(s.Include)+len(s.Exclude) == 0:
	case !slices.Equal(r.GetPrepare().GetFill(), has), !slices.Equal(s.Include, r.GetInclude()), !slices.Equal(s.Exclude, r.GetExclude()):
		return false
	}
	return !slices.ContainsFunc(r.GetPrepare().GetFill(), func(prefix string) bool { return !record.AnyCovers(has, prefix) })
}
