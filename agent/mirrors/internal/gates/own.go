package gates

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// Below {self}, no other host has the paths of a change, and often none may read them. But one write, such as an import, may have a part
// for each host. So a gate asks about writes instead of paths, and each host answers for its own part of them:
//
//  1. The gate of /app/web1 finds its counterpart on web2, /app/web2, by exchanging the names. So it does not matter who has expanded {self}.
//  2. Its question names that prefix, and one version of each write under a number in place of its path.
//  3. web2 looks up what these writes have changed below /app/web2, and answers as if it had been asked about that.
//
// No path of one host reaches the other. If the part of web2 has been replaced or repaired since, its pass only ends its refusal: it has
// never run the write as it was.

// Counterparts returns the prefixes that are to another host what a prefix is to this one. It leaves out those that the host may not read.
func (n *waveNetwork) Counterparts(prefix string, host record.PublicKey) []string {
	rights := n.Store.Policy()
	all := selfpath.Counterparts(prefix, rights.Alias(n.Store.Self()), rights.Alias(host))
	return slices.DeleteFunc(all, func(p string) bool { return p == prefix || !rights.MayReadPath(host, p) })
}

// ownSource returns the source of the mirror, or nothing if it has no waves of its own.
func (g *Gate) ownSource() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.LockOnly {
		return ""
	}
	return g.noted.state.Source()
}

// ask asks one host about a change. If that host has a counterpart of the mirror, it is asked about the writes below the mirror's prefix,
// and about the paths of the rest, such as a stored template. Follower is nil in a small network.
func (g *Gate) ask(ctx context.Context, host record.PublicKey, change []mirror.Planned, follower *apiv1.WaveFollower) (reply, error) {
	source := g.ownSource()
	prefixes := g.Counterparts(source, host)
	if len(prefixes) == 0 {
		return g.askPaths(ctx, host, change, follower)
	}
	isOwn := func(p mirror.Planned) bool { return record.Covers(source, p.Path) }
	rest := slices.DeleteFunc(slices.Clone(change), isOwn)
	own := slices.DeleteFunc(slices.Clone(change), func(p mirror.Planned) bool { return !isOwn(p) })
	all := reply{Kind: wave.NotParticipating}
	for _, page := range pagesOf(oneOfEachWrite(own)) {
		next, has, err := g.askWrites(ctx, host, prefixes, page)
		if err != nil {
			return reply{}, err
		}
		if !has {
			break
		}
		all.Answer, all.ofWrites = together(all.Answer, next), true
	}
	switch {
	case !all.ofWrites:
		return g.askPaths(ctx, host, change, follower)
	case all.Kind == wave.NotParticipating && all.Grounds == 0: // it has no part of its own, but may mirror that of this host, as a standby does
		shared, err := g.askPaths(ctx, host, change, nil)
		if err != nil || shared.Kind != wave.NotParticipating || shared.Grounds != 0 {
			return shared, err
		}
		all.Queued = all.Queued || shared.Queued
		return all, nil
	case len(rest) == 0:
		return all, nil
	}
	shared, err := g.askPaths(ctx, host, rest, nil)
	all.Answer = together(all.Answer, shared.Answer)
	return all, err
}

// oneOfEachWrite returns the first version of each write in a change, with the newest version that the write replaces.
func oneOfEachWrite(change []mirror.Planned) (writes []mirror.Planned) {
	for _, p := range change { // those of a write are next to each other
		last := len(writes) - 1
		switch {
		case last < 0 || writes[last].Version.Write != p.Version.Write:
			writes = append(writes, p)
		case p.Had.Compare(writes[last].Had) > 0:
			writes[last].Had = p.Had
		}
	}
	return writes
}

// askWrites asks a host about its own parts of some writes. Has is false if it has no mirror with one of the prefixes.
func (g *Gate) askWrites(ctx context.Context, host record.PublicKey, prefixes []string, writes []mirror.Planned) (a wave.Answer, has bool, err error) {
	ctx, cancel := g.forQuestion(ctx, host)
	defer cancel()
	page := g.pageQuestion(writes)
	q := &apiv1.WritesQuestion{
		Waves: page.GetWaves(), Writes: page.GetChange(), Prefixes: prefixes,
		Tests: page.GetTests(), Template: page.GetTemplate(), Definition: page.GetDefinition(), Aside: page.GetAside(),
	}
	numbered, paths := slices.Clone(writes), map[string]string{}
	for i, v := range q.GetWrites() {
		v.Path = "/" + strconv.Itoa(i)
		numbered[i].Path, paths[v.GetPath()] = v.GetPath(), writes[i].Path
	}
	answer, err := g.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Writes{Writes: q}})
	if err != nil || answer.GetWrites() == nil {
		return a, false, cmp.Or(err, ErrUnanswered)
	}
	parts := answer.GetWrites().GetParts()
	a = answerFrom(parts, numbered)
	a.Path, a.Obstacle.Path = paths[a.Path], paths[a.Obstacle.Path]
	return a, parts != nil, nil
}

// together returns the answer about a change, given the answers about two parts of it.
func together(a, b wave.Answer) wave.Answer {
	weight := func(of wave.Answer) int {
		return slices.Index([]wave.Kind{wave.NotParticipating, wave.Healthy, wave.Waits, wave.Tries, wave.Refused}, of.Kind)
	}
	if weight(a) > weight(b) || outranks(a, b) {
		a, b = b, a
	}
	return withPage(a, b)
}

// AnswerWrites implements hostquestion.Waves.
func (h *Host) AnswerWrites(asker record.PublicKey, q *apiv1.WritesQuestion) *apiv1.WritesAnswer {
	parts, err := h.answerOwn(asker, q)
	if err != nil { // the question is invalid, or the agent stops: the asker asks about its paths instead
		return &apiv1.WritesAnswer{}
	}
	return &apiv1.WritesAnswer{Parts: parts}
}

// answerOwn answers a question about writes, for the counterparts of the asking mirror. It returns nil if there are none.
func (h *Host) answerOwn(asker record.PublicKey, q *apiv1.WritesQuestion) (*apiv1.WaveAnswer, error) {
	if max(len(q.GetWrites()), len(q.GetPrefixes())) > state.MaxPaths {
		return nil, errTooManyPaths
	}
	writes, err := state.WaitingOf(q.GetWrites())
	if err != nil || len(writes) == 0 {
		return nil, cmp.Or(err, errors.New("no writes"))
	}
	isCounterpart := func(m gatedState) bool {
		named := m.hasWaves(q.GetWaves()) && slices.Contains(q.GetPrefixes(), m.Source())
		return named && len(h.Counterparts(m.Source(), asker)) > 0 // else the asker cannot have such a mirror
	}
	counterparts := slices.DeleteFunc(h.states(), func(m gatedState) bool { return !isCounterpart(m) })
	if len(counterparts) == 0 {
		return nil, nil
	}
	parts, err := ownPartsOf(h.Store, counterparts[0].Source(), writes)
	if err != nil {
		return nil, err
	}
	parts, wasRepaired := h.withoutRepaired(parts, counterparts)
	parts, mirrors := h.mirroredParts(parts, q.GetWaves(), isCounterpart)

	asked := inquiry{tests: q.GetTests(), template: q.GetTemplate(), aside: q.GetAside(), commands: map[string]bool{}}
	asked.definition = progress.Definition(q.GetDefinition())
	asked.replaces = map[string]record.Version{}
	numbers, whole := map[string]string{}, map[int]bool{} // by path; by the place of a write in the question
	for _, p := range parts {
		asked.change = append(asked.change, p.Planned)
		asked.commands[p.Path], numbers[p.Path] = q.GetWrites()[p.write].GetCommand(), writes[p.write].Path
		whole[p.write] = true
		if p.isReplaced() {
			asked.replaces[p.Path] = p.written
		}
	}
	links := slices.Clone(asked.change)
	for i, w := range writes {
		if !whole[i] {
			w.Path = "" // its number is no path of the store
			links = append(links, w)
		}
	}
	a, err := h.replyTo(h.place(asker), asked, links, mirrors, q.GetWaves())
	if err != nil {
		return nil, err
	}
	switch {
	case a.Kind == wave.Refused:
		h.noteOwnRefusal(mirrors, isCounterpart, writes)
	case a.Kind == wave.NotParticipating && a.Grounds == 0 && wasRepaired:
		a.Kind = wave.Healthy // without For, as in withRepairs
	case a.Kind == wave.NotParticipating && len(parts) == 0:
		a.Queued = true // the writes may be on their way, so the asker must ask again just before it takes them
	}
	altered := wasRepaired || len(asked.replaces) > 0
	a.Partial = a.Partial || len(whole) < len(writes) || altered || (a.Kind == wave.Healthy && hasRefusedAPart(mirrors, writes))
	a.Path, a.Obstacle.Path = numbers[a.Path], numbers[a.Obstacle.Path]
	return messageOf(a.Answer), nil
}

// ownPart is a path of this host that a write has changed, with the version that the store shows now.
type ownPart struct {
	mirror.Planned
	write   int            // its place in the question
	written record.Version // by that write
}

// isReplaced reports whether a later write has changed the path again.
func (p ownPart) isReplaced() bool { return p.Version != p.written }

// ownPartsOf returns the parts of some writes below a prefix, the newest first. Each has in Had the version that this host has got
// together with the one that the asking host runs.
func ownPartsOf(store staging.Store, prefix string, writes []mirror.Planned) (parts []ownPart, err error) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	places, oldest := map[record.ID]int{}, writes[0].Version.HLC
	for i, w := range writes {
		places[w.Version.Write], oldest = i, min(oldest, w.Version.HLC)
	}
	var recent []crdtstore.Item
	note := func(item crdtstore.Item) error {
		if item.Version.HLC >= oldest && !record.Reserved(item.Path) {
			recent = append(recent, item)
		}
		return nil
	}
	err = errors.Join(snap.Names(prefix, note), snap.Deleted(prefix, note))
	if err != nil {
		return nil, err
	}
	for _, now := range recent {
		history, _ := snap.History(now.Path, false) // the newest first; without it, only the present version counts
		history = slices.Insert(history, 0, now)
		i := slices.IndexFunc(history, func(item crdtstore.Item) bool {
			_, asked := places[item.Version.Write]
			return asked
		})
		if i < 0 {
			continue
		}
		written := history[i].Version
		p := ownPart{Path: now.Path, Version: now.Version, write: places[written.Write], written: written}
		for _, item := range history {
			if item.Version.Write == writes[p.write].Had.Write {
				p.Had = item.Version
			}
		}
		parts = append(parts, p)
	}
	slices.SortFunc(parts, func(a, b ownPart) int { return b.Version.Compare(a.Version) })
	return parts, nil
}

// withoutRepaired leaves out the replaced parts of the writes that no mirror is trying or failing with any more, and reports whether there
// were any. What becomes of their successors then says nothing about those writes.
func (h *Host) withoutRepaired(parts []ownPart, mirrors []gatedState) (rest []ownPart, wasRepaired bool) {
	open := map[record.ID]bool{}
	for _, m := range mirrors {
		h.memory.complete(m.gate)
		for _, p := range m.reachedBy(m.gate.versions()) {
			open[p.Version.Write] = true
		}
	}
	rest = slices.DeleteFunc(slices.Clone(parts), func(p ownPart) bool { return p.isReplaced() && !open[p.written.Write] })
	return rest, len(rest) < len(parts)
}

// mirroredParts returns the parts that a counterpart has a file for, and all mirrors with some steps. Only the counterparts have files.
func (h *Host) mirroredParts(parts []ownPart, steps []string, isCounterpart func(gatedState) bool) (mirrored []ownPart, mirrors []gatedState) {
	var of []progress.PathVersion
	for _, p := range parts {
		of = append(of, progress.PathVersion{Path: p.Path, Version: p.Version})
	}
	mirrors = h.alike(steps, of)
	files := make([][]state.File, len(mirrors))
	for i, p := range parts {
		if !slices.ContainsFunc(mirrors, func(m gatedState) bool { return isCounterpart(m) && m.files[i].Mirrored }) {
			continue
		}
		mirrored = append(mirrored, p)
		for n, m := range mirrors {
			f := m.files[i]
			if !isCounterpart(m) {
				f = state.File{}
			}
			files[n] = append(files[n], f)
		}
	}
	for n := range mirrors {
		mirrors[n].files = files[n]
	}
	return mirrored, mirrors
}

// noteOwnRefusal records that the counterparts have stopped some writes. The repair may be a write for this host alone, so a later pass
// here proves nothing for the others.
func (h *Host) noteOwnRefusal(mirrors []gatedState, isCounterpart func(gatedState) bool, writes []mirror.Planned) {
	for i, m := range mirrors {
		if isCounterpart(m) {
			h.memory.noteRefusedParts(&mirrors[i], writes)
		}
	}
}

// UnmirroredParts returns the versions of some writes that no mirror of this host takes, and that nobody has confirmed or replaced.
func (h *Host) UnmirroredParts(writes []crdtstore.Item, takes func(path string) bool) ([]mirror.Planned, error) {
	var asked, rest []mirror.Planned
	for _, w := range writes {
		asked = append(asked, mirror.Planned{Version: w.Version})
	}
	parts, err := ownPartsOf(h.Store, "/", asked)
	for _, p := range parts {
		if !p.isReplaced() && !takes(p.Path) {
			rest = append(rest, p.Planned)
		}
	}
	if err != nil {
		return nil, err
	}
	return AwaitedOf(h.Store, rest, true)
}
