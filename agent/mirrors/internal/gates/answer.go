package gates

import (
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// ReadableForAsker returns the test for the paths that an answer to a member may be about: both hosts may read them.
func (h *Host) ReadableForAsker(asker record.PublicKey) (mayRead func(path string) bool) {
	rights := h.Store.Policy()
	return func(path string) bool {
		return rights.MayReadPath(asker, path) && rights.MayReadPath(h.Store.Self(), path)
	}
}

// errTooManyPaths is the error for a question with a list of more than state.MaxPaths.
var errTooManyPaths = errors.New("too many paths")

// changeFrom returns the readable part of a change that another host has sent. It turns the versions into those of this host, in place.
func (n *waveNetwork) changeFrom(values []*apiv1.WaitingValue, mayRead func(path string) bool) ([]mirror.Planned, error) {
	if len(values) > state.MaxPaths {
		return nil, errTooManyPaths
	}
	n.fromOtherHost(values)
	change, err := state.WaitingOf(values)
	return slices.DeleteFunc(change, func(p mirror.Planned) bool { return record.Reserved(p.Path) || !mayRead(p.Path) }), err
}

// AnswerChange implements hostquestion.Waves. It says nothing about paths that the member may not read. It waits for services for a quarter
// of a second at most.
func (h *Host) AnswerChange(asker record.PublicKey, q *apiv1.ChangeQuestion) *apiv1.WaveAnswer {
	answer, err := h.answerChange(asker, q)
	if err != nil { // the question is invalid, or the agent stops: it has tried nothing, and may yet
		return messageOf(wave.Answer{Kind: wave.Waits})
	}
	return answer
}

func (h *Host) answerChange(asker record.PublicKey, q *apiv1.ChangeQuestion) (*apiv1.WaveAnswer, error) {
	var digest [sha256.Size]byte // of the question as it was sent
	if q.GetFollower() != nil {
		digest = digestOfQuestion(q, q.GetFollower().GetHoldMs())
	}
	mayRead := h.ReadableForAsker(asker)
	change, err := h.changeFrom(q.GetChange(), mayRead)
	if err != nil {
		return nil, err
	}
	asked := inquiry{change: change, tests: q.GetTests(), template: q.GetTemplate(), aside: q.GetAside(), commands: map[string]bool{}}
	asked.definition = progress.Definition(q.GetDefinition())
	for _, p := range q.GetChange() {
		asked.commands[p.GetPath()] = p.GetCommand()
	}
	mirrors := h.alike(q.GetWaves(), pathVersions(change))
	a, err := h.replyTo(h.place(asker), asked, change, mirrors, q.GetWaves())
	if err != nil {
		return nil, err
	}
	a.Partial = a.Partial || len(change) < len(q.GetChange())
	m := messageOf(a.Answer)
	m.Passed = a.passed
	m.NoMirror = !slices.ContainsFunc(h.states(), func(one gatedState) bool { return one.hasWaves(q.GetWaves()) })
	if follower := q.GetFollower(); follower != nil {
		onlyForAsker := slices.ContainsFunc(mirrors, waitsFor(h.place(asker))) || a.Definition.Differs(asked.definition)
		if !onlyForAsker {
			m.Signature = h.sign(m, digest, follower)
		}
		m.News = h.handOn(newsFor(follower, mirrors, mayRead), asker, follower)
	}
	return m, nil
}

// replyTo answers an inquiry from the mirrors with its steps. Writes has a version of each write that the host asks about: this host also
// answers for its other parts of these.
func (h *Host) replyTo(asker wave.ID, q inquiry, writes []mirror.Planned, mirrors []gatedState, steps []string) (reply, error) {
	if len(mirrors) > 0 {
		h.askers.note(asker)
	}
	if slices.ContainsFunc(mirrors, func(m gatedState) bool { return m.gate.FailsAt != "" }) {
		skips, err := skippedBy(h.Store, q.change)
		if err != nil {
			return reply{}, err
		}
		q.skipped = writesOf(skips)
	}
	a, _, err := h.weigh(q, mirrors)
	definition := a.Definition
	if err == nil {
		a.Answer, err = h.weighOtherParts(a.Answer, writes, mirrors, steps, asker)
	}
	if err == nil {
		a.Answer, err = h.withRepairs(a, writes, mirrors, asker)
	}
	a.Answer = withOwnCheck(a.Answer, writes, mirrors)
	if a.Kind == wave.Tries && anyWaitsForLock(mirrors) { // a host that tries for too long counts as lost
		a.Kind, a.Queued, a.For = wave.Waits, true, 0
	}
	a.Definition = definition
	return a, err
}

// weigh answers an inquiry from the states of mirrors and the store. Refuser is that of inquiry.summarize.
func (h *Host) weigh(q inquiry, mirrors []gatedState) (a reply, refuser *gatedState, err error) {
	paths := state.PlannedPaths(q.change)
	for _, m := range mirrors {
		paths = append(paths, m.gate.last.blocker.Path, m.gate.aside.last.blocker.Path, m.gate.FailsAt)
	}
	q.stored, err = state.StoredAt(h.Store, paths)
	if err != nil {
		return a, nil, err
	}
	if slices.ContainsFunc(mirrors, func(m gatedState) bool { return m.Last.Result == progress.ResultRefused && m.Last.Change == 0 }) {
		q.expiring = expiringOf(h.Store, q.change)
	}
	q.now = time.Now()
	a, refuser = q.summarize(mirrors)
	return a, refuser, nil
}

// waitsFor returns a test for the mirrors whose change waits for a host to go first, and is not stopped.
func waitsFor(host wave.ID) func(gatedState) bool {
	return func(m gatedState) bool { return m.gate.last.blocker.Host == host && !m.gate.last.Held }
}

// weighOtherParts adds to the answer about a change what has become of its writes in the mirrors that have none of its paths.
func (h *Host) weighOtherParts(own wave.Answer, change []mirror.Planned, mirrors []gatedState, steps []string, asker wave.ID) (wave.Answer, error) {
	others := slices.DeleteFunc(slices.Clone(mirrors), func(m gatedState) bool {
		return slices.ContainsFunc(m.files, func(f state.File) bool { return f.Mirrored })
	})
	if own.Kind == wave.Healthy { // a mirror that waits for the asker must not hold the asker up, or each would wait for the other
		others = slices.DeleteFunc(others, waitsFor(asker))
	}
	if slices.ContainsFunc(others, func(m gatedState) bool { return m.gate.FailsAt != "" }) { // the change may have replaced its part of that write
		skips, err := skippedBy(h.Store, change)
		if err != nil {
			return own, err
		}
		change = slices.Concat(change, skips)
	}
	parts, ownPaths := otherParts(change, others)
	if len(parts) == 0 {
		return own, nil
	}
	parts, err := h.withSuccessors(parts, others)
	if err == nil && !hasRefusedAPart(others, change) {
		parts, err = h.withoutRolledOut(parts, others)
	}
	if err != nil || len(parts) == 0 {
		return own, err
	}
	// A mirror with a path of the change has already answered, and may have these parts too. Asked about them alone, it would repeat
	// a refusal although the change has the repair.
	hasAnswered := func(m gatedState) bool {
		return !slices.ContainsFunc(others, func(other gatedState) bool { return other.gate.dir == m.gate.dir })
	}
	other, refuser, err := h.weigh(inquiry{change: parts, aside: true}, slices.DeleteFunc(h.alike(steps, pathVersions(parts)), hasAnswered))
	if refuser != nil {
		h.memory.noteRefusedParts(refuser, change)
	}
	other.Path, other.Obstacle.Path = ownPaths[other.Path], ownPaths[other.Obstacle.Path] // the asking host may not read the other ones
	return withOtherParts(own, other.Answer, mirrors), err
}

// withSuccessors replaces the parts of a write by the versions that the store shows now. The gates know only what they have let through,
// and a rollout or a confirmation replaces that without a turn. A mirror that does not run still answers for the version that it had.
func (h *Host) withSuccessors(parts []mirror.Planned, mirrors []gatedState) ([]mirror.Planned, error) {
	stored, err := state.StoredAt(h.Store, state.PlannedPaths(parts))
	if err != nil {
		return nil, err
	}
	for _, m := range mirrors {
		if !m.Runs() {
			for path := range m.gate.versions() {
				delete(stored, path)
			}
		}
	}
	for i, p := range parts {
		if now, follows := stored[p.Path]; follows {
			parts[i].Version = now.Version
		}
	}
	state.SortNewestFirst(parts)
	return parts, nil
}

// withoutRolledOut leaves out the parts of a write that a running rollout has replaced in the files of this host. They get no verdict
// until the rollout ends. And the rollout may wait for the rest of the write, because a template renders all its values together.
func (h *Host) withoutRolledOut(parts []mirror.Planned, mirrors []gatedState) ([]mirror.Planned, error) {
	stored, err := state.StoredAt(h.Store, state.PlannedPaths(parts))
	if err != nil {
		return nil, err
	}
	rolled, err := state.RolledOutAt(h.Store, stored)
	for _, m := range mirrors {
		if !m.Runs() || !m.Status.GetRollouts() { // its files still have the part
			for path := range m.gate.versions() {
				delete(rolled, path)
			}
		}
	}
	return slices.DeleteFunc(parts, func(p mirror.Planned) bool {
		_, replaced := rolled[p.Path]
		return replaced
	}), err
}
