package step

import (
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A stopped change may stay for days, and backends that register with a TTL must not wait for it. So from then on, values with a TTL at
// other paths are set aside, and so are their deletes. They form a second change, with its own gate, on top of the last good state. If
// that is stopped too, later ones pass again, while its values wait to be replaced, retried or lifted. When the first change ends, the
// oldest of them takes its place.
//
// The same holds for the last write of a rollout whose steps have missed this host, if the mirror has waves. See also aside_missed.go.
//
// A command cannot say which value it refuses. So writes that it has refused together are tried again in smaller groups: in halves
// after a check, and otherwise one by one.
//
// A write is never split: if one of its values or deletes belongs to the stopped change, all do. Paths in this file are those of the source.

// difference is a path at which a change leaves the last good state. For a composed file it is one of its values.
type difference struct {
	Planned
	by       record.Version // the next version, or the delete; zero: not known
	expires  bool           // the next version has a TTL, or it deletes one that has
	missed   bool           // its cause is Missed
	accepted bool           // by an operator, for all hosts
}

// mayPass reports whether the difference is of a kind that does not wait for a stopped change.
func (d difference) mayPass() bool { return d.expires || d.missed }

// itemDifferences returns the differences of a mirror that shows values as they are.
func (s *Stepper) itemDifferences(items []plan.Item) (all []difference) {
	hasState := s.o.Journal.FileCount() > 0 // a missed rollout is tried alone, which would leave an empty directory half filled
	for _, i := range items {
		expires := i.Base.Expires
		if i.HasDesired {
			expires = i.Desired.Expires
		}
		p := s.planned(i)
		by := cmp.Or(p.Version, s.lifetimes[p.Path].Deleted)
		why := s.causes[i.Path]
		all = append(all, difference{Planned: p, by: by, expires: !expires.IsZero(), missed: why == Missed && hasState, accepted: why == Accepted})
	}
	return all
}

// IsStopped reports whether a change is stopped.
func (s *Stepper) IsStopped() bool { return s.o.Journal.Stop().On }

// RefusedWithTTL returns the paths of the values with a TTL in a change that this mirror has refused, in ascending order.
func (s *Stepper) RefusedWithTTL() (paths []string) {
	if !s.now.Pending.Refused {
		return nil
	}
	for path, v := range s.o.Journal.Stop().Values {
		if v == (journal.StoppedValue{}) && !s.plan.missed[path] {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// noteStop records that the change is stopped, if that is new. It reports whether that may set values aside.
func (s *Stepper) noteStop(all parts, whole step, turn Turn) (setsAside bool, err error) {
	if s.o.Once || s.fills || s.now.FillHeld != "" || len(all.differences) == 0 || s.IsStopped() {
		return false, nil
	}
	_, refused := s.recordedRefusal(whole)
	if !refused && !turn.Held {
		return false, nil
	}
	stop := journal.Stop{On: true, Values: map[string]journal.StoppedValue{}}
	stopped, aside := separate(all.differences, stop)
	switch {
	case len(stopped) > 0: // else all may pass
	case refused:
		stopped, aside = oneWrite(aside, 0)
	default: // another host names one write, and the others are asked about on their own
		stopped = writeOf(aside, turn.Culprit)
	}
	for _, d := range stopped {
		if d.mayPass() {
			stop.Values[d.Path] = journal.StoppedValue{}
		}
	}
	if refused && len(aside) > 0 {
		return true, s.blameWithout(stop, stopped, aside)
	}
	return len(stopped) < len(all.differences)+len(all.aside), s.o.Journal.SetStop(stop)
}

// stopRefused records the stop of a change that was just refused, before the next plan has other backends.
func (s *Stepper) stopRefused(all parts, whole step) error {
	if err := s.keepRefusal(all, whole); err != nil {
		return err
	}
	_, err := s.noteStop(all, whole, Turn{})
	return err
}

// blameWithout leaves a refusal to the change without the backends that came at the same time. Their own try shows whether that is right,
// see stopAlone.
func (s *Stepper) blameWithout(stop journal.Stop, stopped, backends []difference) error {
	guessed := !slices.ContainsFunc(stopped, func(d difference) bool { return !d.mayPass() }) // so the fault is likely among the others
	for _, d := range backends {
		stop.Values[d.Path] = journal.StoppedValue{Suspect: true, Apart: guessed}
	}
	before := s.o.Journal.Summary().Refused
	refusal := before
	refusal.Change = s.digestChange(stopped)
	return s.moveRefusal(before, refusal, journal.Record{Stop: &stop})
}

// writeOf returns the differences that came with one write with a path; all if the path is not among them.
func writeOf(change []difference, path string) []difference {
	i := slices.IndexFunc(change, func(d difference) bool { return d.Path == path })
	if i < 0 {
		return change
	}
	v := change[i].by
	return slices.DeleteFunc(slices.Clone(change), func(d difference) bool {
		return d.Path != path && (v.IsZero() || d.by.Write != v.Write)
	})
}

// oneWrite returns the values of the nth oldest write, counted in a circle, and the others. A value whose write is not known
// goes with any.
func oneWrite(values []difference, n int) (write, others []difference) {
	writes := writesOf(values)
	return partition(values, func(d difference) bool { return d.by.IsZero() || d.by.Write == writes[n%len(writes)].Write })
}

// oldestWrites returns the values of the n oldest writes, and those whose write is not known.
func oldestWrites(values []difference, n int) []difference {
	writes := writesOf(values)
	if n < len(writes) {
		values, _ = partition(values, func(d difference) bool { return d.by.Compare(writes[n]) < 0 })
	}
	return values
}

// writesOf returns the first version of each known write, the oldest first.
func writesOf(values []difference) (writes []record.Version) {
	for _, d := range values {
		if !d.by.IsZero() {
			writes = append(writes, d.by)
		}
	}
	slices.SortFunc(writes, record.Version.Compare)
	return slices.CompactFunc(writes, func(a, b record.Version) bool { return a.Write == b.Write })
}

// separate returns the differences that belong to the stopped change, and those that are set aside.
func separate(change []difference, stop journal.Stop) (stopped, aside []difference) {
	belongs := func(d difference) bool {
		v, named := stop.Values[d.Path]
		return !d.mayPass() || (named && v == journal.StoppedValue{})
	}
	writes := map[record.ID]bool{}
	for _, d := range change {
		if belongs(d) && !d.by.IsZero() {
			writes[d.by.Write] = true
		}
	}
	for _, d := range change {
		if belongs(d) || writes[d.by.Write] {
			stopped = append(stopped, d)
		} else {
			aside = append(aside, d)
		}
	}
	return stopped, aside
}

// stoppedAlone returns why a value that was set aside is stopped; false if it is not.
func stoppedAlone(stop journal.Stop, d difference) (journal.StoppedValue, bool) {
	v := stop.Values[d.Path]
	return v, v.Version == d.Version.String()
}

// setAside takes the values out of the change that do not wait for it.
func (s *Stepper) setAside(ctx context.Context, all *parts) error {
	missed, _ := partition(all.differences, func(d difference) bool { return d.missed })
	s.plan.missed = pathsOf(missed)
	stop := s.o.Journal.Stop()
	if !stop.On {
		return nil
	}
	if !s.mayStayBehind() || s.o.Once || s.fills || s.now.FillHeld != "" {
		return s.o.Journal.SetStop(journal.Stop{})
	}
	stopped, aside := separate(all.differences, stop)
	s.liftHolds(stop, aside)
	reopenRests(stop, all.differences)
	if len(stopped) == 0 {
		stop, all.inherited = s.succeed(stop, aside)
		stopped, aside = separate(all.differences, stop)
	}
	stopped, aside = s.joinHeld(stop, stopped, aside)
	current := pathsOf(all.differences)
	maps.DeleteFunc(stop.Values, func(path string, _ journal.StoppedValue) bool { return !current[path] })
	if err := s.o.Journal.SetStop(stop); err != nil || !stop.On || len(aside) == 0 {
		return err
	}
	mayRepair := func(d difference) bool { // unlike a backend, a rollout may bring what the stopped change lacks
		_, isStopped := stoppedAlone(stop, d)
		return d.missed && !isStopped
	}
	all.moves = all.moves || slices.ContainsFunc(aside, mayRepair)
	all.differences = stopped // even if the others stay in the text, they make no new change of it
	_, err := s.reduce(ctx, all, stopped, aside)
	return err
}

// reduce leaves some differences as the change, and sets the others aside. It returns false if no text can be made without them.
func (s *Stepper) reduce(ctx context.Context, all *parts, change, aside []difference) (bool, error) {
	if s.o.Composer != nil {
		f, ok, err := s.o.Composer.Compose(ctx, all.valuesWithout(ParseValues(all.change[0].Desired.MadeOf), aside))
		if err != nil || !ok {
			return false, err
		}
		all.text = f
	} else {
		isAside := pathsOf(aside)
		all.change, all.asideItems = partition(all.change, func(i plan.Item) bool { return !isAside[s.absolute(i.Path)] })
	}
	all.differences, all.aside = change, aside
	return true, nil
}

// succeed returns the stop after the stopped change has gone, and the refusal that it inherits. The oldest write that was stopped on its
// own takes its place. The others stay aside, for each may pass without it. Those that are due for another try count as new.
func (s *Stepper) succeed(before journal.Stop, aside []difference) (stop journal.Stop, refusal journal.Refusal) {
	stopped, _ := partition(aside, func(d difference) bool {
		v, ok := stoppedAlone(before, d)
		due := v.Refusal.Commands != s.digestCommands() || (s.mayRetry(v.Refusal) && s.retry)
		due = due || d.missed // the rollout may have needed a write that has waited with the stopped change
		return ok && (v.Held != "" || !due)
	})
	stop = journal.Stop{On: len(stopped) > 0, Values: map[string]journal.StoppedValue{}}
	first, others := oneWrite(stopped, 0)
	for _, d := range first {
		stop.Values[d.Path], refusal = journal.StoppedValue{}, before.Values[d.Path].Refusal
	}
	for _, d := range others {
		stop.Values[d.Path] = before.Values[d.Path]
	}
	return stop, refusal
}

func pathsOf(some []difference) map[string]bool {
	paths := make(map[string]bool, len(some))
	for _, d := range some {
		paths[d.Path] = true
	}
	return paths
}

func partition[T any](all []T, first func(T) bool) (yes, no []T) {
	for _, one := range all {
		if first(one) {
			yes = append(yes, one)
		} else {
			no = append(no, one)
		}
	}
	return yes, no
}

// valuesWithout returns the present values of a composed file, with the last good ones in place of some.
func (all *parts) valuesWithout(now Values, some []difference) Values {
	for _, d := range some {
		now[d.Path] = all.top[d.Path]
	}
	return now
}

// textWithoutAside returns the name under which a composed file waits while values are set aside. Its whole text has these values before
// and after the change passes, so under that version they would pass on the turn of the change.
func (all *parts) textWithoutAside(whole Planned, change string) Planned {
	whole.Version = record.Version{Write: sha256.Sum256([]byte(all.text.Version.String() + change))}
	return whole
}

// onlyDrops reports whether a step with some differences removes values with a TTL, and changes nothing else.
func (all *parts) onlyDrops(some []difference) bool {
	doesMore := func(d difference) bool { return !d.expires || !d.Version.IsZero() }
	removes := len(some) > 0 || all.expired
	return removes && !all.moves && !slices.ContainsFunc(some, doesMore)
}

// onlyExpiring reports whether a step with some differences changes values with a TTL, and nothing else.
func (all *parts) onlyExpiring(some []difference) bool {
	lasts := func(d difference) bool { return !d.expires }
	return (len(some) > 0 || all.expired) && !all.moves && !slices.ContainsFunc(some, lasts)
}

// wholeStep returns the step to the state of the source, less what is set aside.
func (s *Stepper) wholeStep(p plan.Plan, all parts) step {
	whole := step{whole: true, change: s.digestChange(all.differences), items: p.Changes()}
	whole.drops, whole.expiring = all.onlyDrops(all.differences), all.onlyExpiring(all.differences)
	if len(all.aside) == 0 {
		return whole
	}
	if s.o.Composer != nil {
		whole.items[0].Desired, whole.values = all.text, ParseValues(all.text.MadeOf)
		return whole
	}
	isAside := pathsOf(all.aside)
	whole.items = slices.DeleteFunc(whole.items, func(i plan.Item) bool { return isAside[s.absolute(i.Path)] })
	return whole
}

// asideStep returns the step that adds values to the last good state; false if no such text can be made.
func (s *Stepper) asideStep(ctx context.Context, all parts, duties step, values []difference) (st step, ok bool, err error) {
	st = step{aside: true, drops: all.onlyDrops(values), expiring: all.onlyExpiring(values), change: s.digestChange(values)}
	if s.o.Composer != nil {
		next := maps.Clone(all.top)
		for _, d := range values {
			next[d.Path] = d.Version
		}
		i := all.change[0]
		i.Desired, ok, err = s.o.Composer.Compose(ctx, next)
		st.items = []plan.Item{i}
		return st, ok, err
	}
	adds := pathsOf(values)
	added := func(i plan.Item) bool { return adds[s.absolute(i.Path)] }
	st.items, _ = partition(all.asideItems, added)
	_, others := partition(duties.items, added)
	st.items = append(st.items, others...)
	return st, true, nil
}

// nextAside returns those of the values that are tried next, and whether they are stopped and that is a retry.
func (s *Stepper) nextAside(aside []difference) (values []difference, retry bool) {
	stop := s.o.Journal.Stop()
	stopped, values := partition(aside, func(d difference) bool { _, ok := stoppedAlone(stop, d); return ok })
	apart, _ := partition(values, func(d difference) bool { return stop.Values[d.Path].Apart })
	suspects, _ := partition(values, func(d difference) bool { return stop.Values[d.Path].Suspect })
	retried, _ := partition(stopped, func(d difference) bool { return s.mayRetry(stop.Values[d.Path].Refusal) })
	due := s.retries.due(retried, stop, s.retry && s.tried.aside == "")
	switch {
	case len(apart) > 0:
		values = oldestWrites(apart, s.groupSize())
	case len(suspects) > 0: // with later ones, a bad one would be loaded once more
		values = suspects
	case len(values) == 0, len(due) > 0 && s.retries.isNext:
		values, _ = oneWrite(due, 0)
		return values, true
	}
	return values, false
}

// groupSize returns how many of the writes that were refused together are tried next. A check refuses at no cost, while each pass may
// take a probe, so groups grow and shrink then. What the service must load to refuse it is tried one write at a time.
func (s *Stepper) groupSize() int {
	now := s.o.Journal.Summary()
	if cmp.Or(now.RefusedPart, now.Refused).Kind != progress.FailureCheck {
		return 1
	}
	return max(s.group, 1)
}

// tryApart records that the writes of some values are to be tried in smaller groups.
func (s *Stepper) tryApart(values []difference) error {
	stop := s.o.Journal.Stop()
	for _, d := range values {
		stop.Values[d.Path] = journal.StoppedValue{Apart: true, Suspect: stop.Values[d.Path].Suspect}
	}
	return s.o.Journal.SetStop(stop)
}

// advanceAside tries the values that are set aside, if it is their turn. It reports whether it has changed anything.
func (s *Stepper) advanceAside(ctx context.Context, p plan.Plan, all parts, duties step) (more bool, err error) {
	if all.released.Take && !s.IsStopped() { // what came later is the next change
		return false, nil
	}
	values, retry := s.nextAside(all.aside)
	ahead, _ := s.o.Gate.Aside.releasedValues().divide(values)
	if len(ahead) > 0 {
		values = ahead
	}
	turn, _ := s.o.Gate.Aside.ask(setOf(values), false, Turn{Take: retry || len(ahead) > 0 || !s.o.Waves})
	switch {
	case len(values) == 0:
		return false, nil
	case turn.Held:
		return true, s.stopAlone(writeOf(values, turn.Culprit), journal.HeldFor(turn.Why))
	case !turn.Take, s.tried.aside == s.digestChange(values):
		return false, nil
	case s.tried.aside != "": // the next pass tries them, after it has taken in what has come meanwhile
		s.o.Gate.wake()
		return false, nil
	}
	s.tried.aside = s.digestChange(values)
	s.retries.tried(values, retry)
	st, ok, err := s.asideStep(ctx, all, duties, values)
	if err != nil || !ok {
		return false, err
	}
	st.revived = retry && s.oldFiles(s.o.Journal.Stop().Values[values[0].Path].Refusal) == OldFilesFailed
	if _, refused := s.recordedRefusal(st); retry || !refused { // else a crash came before stopAlone
		if err := s.applyPart(ctx, p, st); err != nil || s.refusal == "" {
			s.group = len(all.aside)
			if !s.failsAny(st.items) {
				s.retries.passed(s.o.Journal.Stop().Values[values[0].Path].Refusal)
			}
			return true, err
		}
	}
	s.group = len(writesOf(values)) / 2
	if s.group > 0 {
		return true, s.tryApart(values)
	}
	refusal := s.o.Journal.Summary().RefusedPart
	refusal.Commands = s.digestCommands()
	return true, s.stopAlone(values, journal.StoppedValue{Refusal: refusal})
}

// stopAlone records that values which were set aside are stopped, too. If the change was refused beside one of them, it gets another try.
func (s *Stepper) stopAlone(values []difference, why journal.StoppedValue) error {
	stop, suspect := s.o.Journal.Stop(), false
	for _, d := range values {
		suspect = suspect || stop.Values[d.Path].Suspect
		why.Version = d.Version.String()
		stop.Values[d.Path] = why
	}
	if !suspect {
		return s.o.Journal.SetStop(stop)
	}
	s.tried.refusal, s.tried.whole = "", false
	return s.o.Journal.Reopen(journal.Record{Stop: &stop})
}

// Aside is a value that does not wait for the stopped change, and is not live yet.
type Aside struct {
	Planned
	journal.StoppedValue // zero: it waits for its turn, or is being tried
}

// StoppedAside returns why values that were set aside are stopped, too, by path.
func (g *Gate) StoppedAside() map[string]string {
	stopped := map[string]string{}
	for path, a := range g.SetAside() {
		if why := cmp.Or(a.WhyHeld().String(), a.Refusal.Why); why != "" {
			stopped[path] = why
		}
	}
	return stopped
}

// publishAside tells the gate what is set aside.
func (s *Stepper) publishAside(aside []difference, top Values) {
	stop, all := s.o.Journal.Stop(), make(map[string]Aside, len(aside))
	for _, d := range aside {
		a := Aside{Planned: d.Planned}
		if v, stopped := stoppedAlone(stop, d); stopped {
			a.StoppedValue = v
		}
		all[d.Path] = a
	}
	s.o.Gate.setAside(all)
	if s.o.Composer != nil {
		s.o.Gate.setPlanned(s.desired(s.o.File).MadeOf, top)
	}
}

// leaveAside is leaveBehind for the files that are set aside.
func (s *Stepper) leaveAside(items []plan.Item) {
	aside := s.o.Gate.SetAside()
	for _, i := range items {
		s.expectExpiry(i.Base.Expires)
		switch a := aside[s.absolute(i.Path)]; {
		case a.Held != "":
			s.o.Dir.Fail(i.Path, a.WhyHeld().HeldBack().String())
		case a.Refusal.Why != "":
			s.o.Dir.Fail(i.Path, a.Refusal.Why)
		}
	}
}
