package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/text/printable"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/step"
)

// maxProblems is how many paths Status names.
const maxProblems = 20

// result is nil if the directory equals the prefix.
func (s *session) result() error {
	found := s.todo.found()
	var err error
	if len(found.held) > 0 {
		err = fmt.Errorf("mirror %s: %w: %d", s.o.title(), ErrHeld, len(found.held))
	}
	if len(found.emptied) > 0 || (err != nil && len(found.held) == s.j.FileCount()) {
		err = fmt.Errorf("%w, which are all files of the mirror", err)
	}
	if left := s.j.Left(maps.Keys(found.failing)); len(left) > 0 {
		err = errors.Join(err, fmt.Errorf("mirror %s: after a rollback %s not back, first %s",
			s.o.Dir, printable.Plural(len(left), "file is", "files are"), s.desired.Absolute(left[0])))
	}
	for _, left := range []struct {
		kind    error
		reasons map[string]string
	}{{ErrRetained, found.retained}, {ErrIncomplete, s.reasons()}} {
		for _, first := range s.problems(left.reasons, 1) {
			err = errors.Join(err, fmt.Errorf("mirror %s: %w: %d, first %s: %s", s.o.title(), left.kind, len(left.reasons), first.Path, first.Reason))
		}
	}
	return err
}

// reasons returns why paths are not as wanted, by path.
func (s *session) reasons() map[string]string {
	reasons := s.fileReasons()
	if why := s.sourceFault(); why != "" {
		reasons[s.o.File] = why
	}
	if s.loader.lastFailure() != "" {
		for _, p := range s.loader.owed() {
			reasons[p] = cmp.Or(reasons[p], owedFails(s.loader.lastFailure()))
		}
	}
	for p := range s.board.keptEdits() {
		reasons[p] = cmp.Or(reasons[p], whyEditStays)
	}
	if s.once { // a mirror that keeps running has a note about them
		for p := range s.special {
			if info, err := s.disk.Lstat(filepath.Join(s.o.Dir, p)); err != nil || info.Mode().IsRegular() { // a value has replaced it
				continue
			}
			reasons[p] = cmp.Or(reasons[p], "a symbolic link or a device is not published: publish the file that it leads to, or exclude it")
		}
	}
	return reasons
}

// onlyEditsStay reports whether there are reasons, and all of them are edits that wait for a confirmation.
func onlyEditsStay(reasons map[string]string) bool {
	for _, why := range reasons {
		if why != whyEditStays && why != whyNoRefill {
			return false
		}
	}
	return len(reasons) > 0
}

// fileReasons returns why paths do not have the wanted file. A run that is owed is not among them: it fails with the files that are
// there, and says nothing about a later version, which may be the repair.
func (s *session) fileReasons() map[string]string {
	found := s.todo.found()
	reasons := make(map[string]string, len(found.failing)+len(s.desired.Refused)+len(s.desired.Shadowed))
	maps.Copy(reasons, found.failing)
	maps.Copy(reasons, s.desired.Refused)
	maps.Copy(reasons, found.taken)
	for p := range s.desired.Shadowed {
		reasons[p] = "there are paths below it: the directory has the name"
	}
	maps.Copy(reasons, found.drifted)
	return reasons
}

// sourceFault returns File.Fault, which only the source of a single file sets. It keeps no version out of the file.
func (s *session) sourceFault() string { return s.desired.Files[s.o.File].Fault }

func owedFails(why string) string {
	return "the command after its change failed, and is tried again: " + why
}

// problems names the first of the paths that cannot be mirrored.
func (s *session) problems(reasons map[string]string, most int) (first []Problem) {
	for _, p := range slices.Sorted(maps.Keys(reasons)) {
		if len(first) < most {
			path := s.desired.Absolute(p)
			if p == "" {
				path = s.desired.Prefix
			}
			first = append(first, Problem{path, reasons[p]})
		}
	}
	return first
}

// WaitsForTurn begins the note about a change that waits for other hosts, and that none has stopped.
const WaitsForTurn = "a change waits for its turn: "

// pathFaults returns the reasons for Progress. It leaves out the local edits that Options.Drift allows.
func (s *session) pathFaults() map[string]pathFault {
	found := s.todo.found()
	now := s.stepper.Standing()
	reasons := s.fileReasons()
	faults := make(map[string]pathFault, len(reasons)+len(found.held))
	for p := range s.board.keptEdits() {
		b, _ := s.j.Base(p)
		faults[p] = pathFault{reason: holdup.Fault(whyEditStays), version: b.Version}
	}
	for p, why := range reasons {
		if _, drifted := found.drifted[p]; !drifted {
			faults[p] = pathFault{reason: s.reasonOf(p, why), version: s.desired.Files[p].Version}
		}
	}
	for p := range now.Pending.Files {
		if f, fails := faults[p]; fails && !s.stepper.Held().IsZero() {
			faults[p] = pathFault{f.reason, f.version, progress.FaultHeld}
		}
	}
	for p, why := range found.retained {
		faults[p] = pathFault{reason: holdup.Fault(why)}
	}
	for p := range found.held {
		const why = "its removal is held, as the mirror would lose all or too many of its files"
		faults[p] = pathFault{reason: holdup.Fault(why), kind: progress.FaultRemoval}
	}
	for p := range now.Pending.Waiting() {
		if now.Pending.Decision.Held {
			faults[p] = pathFault{now.Pending.Decision.Why.HeldBack(), s.desired.Files[p].Version, progress.FaultStopped}
		}
	}
	if s.stepper.TextIsNext() {
		delete(faults, s.o.File)
	}
	s.delayer.addFaults(faults)
	return faults
}

// reasonOf returns the fields of the text that the stepper has recorded for a path.
func (s *session) reasonOf(path, why string) holdup.Reason {
	aside := s.gate.SetAside()[s.desired.Absolute(path)].WhyHeld().HeldBack()
	for _, held := range []holdup.Reason{s.stepper.Held(), aside} {
		if why == held.String() {
			return held
		}
	}
	return holdup.Fault(why)
}

// mainProblem returns the fields of the first problem that result names.
func (s *session) mainProblem(reasons map[string]string) holdup.Reason {
	found := s.todo.found()
	if len(found.held) > 0 {
		return holdup.Fault(fmt.Sprintf("%v: %d", ErrHeld, len(found.held)))
	}
	if len(found.retained) > 0 {
		reasons = found.retained
	}
	if len(reasons) == 0 {
		return holdup.Reason{}
	}
	first := slices.Min(slices.Collect(maps.Keys(reasons)))
	problem := s.reasonOf(first, reasons[first])
	if !problem.Held {
		problem.Path = s.problems(reasons, 1)[0].Path
	}
	return problem
}

// report brings the status up to date after a pass. Void is the result of describeVoid.
func (s *session) report(void string) {
	found := s.todo.found()
	now := s.stepper.Standing()
	verdict := s.result()
	state, why := StateOK, ""
	if verdict != nil {
		state, why = StateIncomplete, verdict.Error()
	}
	reasons := s.reasons()
	reason := s.mainProblem(reasons)
	if len(found.held)+len(found.retained) > 0 || onlyEditsStay(reasons) {
		state = StateHeld
	}
	waiting, turn := len(now.Pending.Waiting()), now.Pending.Decision
	if waiting > 0 && turn.Held {
		reason = turn.Why.HeldBack()
		state, why = StateHeld, strings.TrimPrefix(why+"; ", "; ")+reason.String()
	}
	held := s.stepper.Held()
	if !held.IsZero() {
		state, why, reason = StateHeld, held.String(), held
	}
	if s.todo.outdatedWrites() > 0 || s.settler.unsettled() || waiting > 0 && state == StateOK {
		state = StateSyncing
	}
	delay := s.delayer.delay()
	if delay == step.LongDelay {
		state = StateHeld
		why, reason = prepend(s.delayer.describe(), why, reason)
	} else if delay == step.BriefDelay && state == StateOK {
		state = StateSyncing
	}
	if now.Pinned && verdict == nil { // it has not compared its files with the source yet
		state = StateStarting
	}
	if denied := s.denial.err; denied != nil {
		state = StateFailing
		why, reason = prepend(denied.Error(), why, reason)
	}
	problems, faults := s.problems(reasons, maxProblems), s.pathFaults()
	keepsVoid := void != "" && why != ""
	if keepsVoid {
		why += "; " + void
		for n := range problems { // there is only that file
			problems[n].Reason += "; " + void
		}
	}
	mainCause := s.mainCause(waiting > 0 && turn.Held || !held.IsZero(), reasons)
	onlyWaits := state == StateSyncing && waiting > 0 && verdict == nil
	if onlyWaits && !s.stepper.IsStopped() {
		mainCause = cmp.Or(mainCause, alarmcode.CauseTurn)
	}
	tooOpen := slices.DeleteFunc([]string{s.widerFiles.describe(), s.hazards.describeExposed()}, func(text string) bool { return text == "" })
	files, notes := s.j.FileCount(), append(s.notes(), tooOpen...)
	stopped := slices.AppendSeq(s.stepper.RefusedWithTTL(), maps.Keys(s.gate.StoppedAside()))
	slices.Sort(stopped)
	if now.FillHeld == "" && (delay != step.BriefDelay || s.delayer.wasLong) {
		s.board.markFilled()
	}
	s.board.post(faults, found.removals(), func(st *Status) {
		if why != "" && why != st.LastError {
			s.o.Log.Warn("mirror is not equal to its prefix", "dir", s.o.Dir, "state", string(state), "error", why)
		}
		st.Cause, st.Stopped, st.TooOpen = mainCause, stopped, strings.Join(tooOpen, "; ")
		st.StillOpen = s.openFiles.alarm()
		st.KeepsVoid, st.Failure, st.Reason = keepsVoid, s.denial.err, reason
		st.State, st.LastError, st.LastOutput, st.Problems = state, why, s.commands.output(reasons), problems
		for _, n := range notes {
			if !slices.Contains(st.Notes, n) {
				s.o.Log.Warn("mirror", "dir", s.o.Dir, "note", n)
			}
		}
		st.Notes, st.Waits = notes, holdup.Reason{}
		if waiting > 0 && !turn.Held {
			st.Waits = cmp.Or(turn.Why, holdup.Reason{Kind: holdup.WaitJustCome})
			st.Notes = append(st.Notes, WaitsForTurn+st.Waits.String())
		}
		if delay == step.BriefDelay {
			st.Notes = append(st.Notes, s.delayer.describe())
		}
		st.Files, st.Pending = files, s.todo.countMarked()+len(found.failing)+len(found.held)+len(found.retained)
		st.LastCheck = time.Now()
	})
}

// prepend puts a problem before an error. The reason of that error is then no longer the main one, unless it says that a change is held.
func prepend(problem, why string, reason holdup.Reason) (string, holdup.Reason) {
	if !reason.Held {
		reason = holdup.Reason{}
	}
	return strings.TrimSuffix(problem+"; "+why, "; "), reason
}

// mainCause returns why the mirror is held, or else why it is incomplete.
func (s *session) mainCause(stopped bool, reasons map[string]string) string {
	found := s.todo.found()
	switch {
	case s.delayer.delay() == step.LongDelay:
		return alarmcode.CauseNoRoom
	case s.denial.err != nil && len(found.held)+len(found.retained) > 0:
		return alarmcode.CauseNoRight
	case len(found.held) > 0:
		return alarmcode.CauseRemovals
	case len(found.retained) > 0:
		return alarmcode.CauseRetained
	case stopped:
		return alarmcode.CauseStopped
	case len(reasons) == 0:
		return ""
	case onlyEditsStay(reasons):
		return alarmcode.CauseEdited
	case s.stepper.Standing().Pending.Refused, s.loader.lastFailure() != "":
		return alarmcode.CauseRefused
	case len(found.drifted) == len(reasons):
		return alarmcode.CauseDrifted
	}
	return alarmcode.CauseUnwritable
}

// notes returns what the operator has to know, although nothing failed.
func (s *session) notes() (notes []string) {
	found := s.todo.found()
	now := s.stepper.Standing()
	if n := len(s.special); n > 0 {
		first := slices.Min(slices.Collect(maps.Keys(s.special)))
		notes = append(notes, fmt.Sprintf("%s not published, first %s: publish the files that they lead to, or exclude them",
			printable.Plural(n, "symbolic link or device is", "symbolic links or devices are"), first))
	}
	if len(found.linked) > 0 {
		notes = append(notes, fmt.Sprintf("a link or a device in place of a file is not published: %s; other hosts keep the old content, "+
			"and the next change of the value replaces the link", nameSome(slices.Sorted(maps.Keys(found.linked)))))
	}
	notes = append(notes, s.skippedNotes()...)
	notes = append(notes, s.openFiles.notes()...)
	notes = append(notes, s.writers.notes()...)
	notes = append(notes, s.hazards.notes()...)
	notes = append(notes, s.ledger.privateNotes()...)
	if s.rootless {
		notes = append(notes, noteRootless)
	}
	if now.FillHeld != "" && !now.Unsure {
		notes = append(notes, "the directory stays empty until the present values may go live: "+now.FillHeld)
	}
	paths, retried := s.stepper.RefusedWithTTL(), s.j.Summary().Refused.Retry
	if len(paths) > 0 && !retried {
		notes = append(notes, fmt.Sprintf("%s in the refused change, first %s: renewals do not try it again; "+
			"delete such a value, and its next put does", printable.Plural(len(paths), "value with a TTL is", "values with a TTL are"), paths[0]))
	}
	if stopped := s.gate.StoppedAside(); len(stopped) > 0 {
		first := slices.Min(slices.Collect(maps.Keys(stopped)))
		notes = append(notes, fmt.Sprintf("%s stopped, too, first %s: %s",
			printable.Plural(len(stopped), "later value is", "later values are"), first, stopped[first]))
	}
	if s.unwatched != "" {
		notes = append(notes, "changes in some directories are found once a minute only: "+s.unwatched)
	}
	if n := len(found.lostAttributes); n > 0 {
		first := slices.Min(slices.Collect(maps.Keys(found.lostAttributes)))
		notes = append(notes, fmt.Sprintf("%s lost extended attributes, such as an ACL, with a change, first %s: %s: set them again",
			printable.Plural(n, "file has", "files have"), first, found.lostAttributes[first]))
	}
	if n := len(found.lostOwners); n > 0 {
		first := slices.Min(slices.Collect(maps.Keys(found.lostOwners)))
		notes = append(notes, fmt.Sprintf("%s, first %s: %s; the settings owner and group choose one",
			printable.Plural(n, "file does not keep its owner", "files do not keep their owner"), first, found.lostOwners[first]))
	}
	if len(found.loose) > 0 {
		notes = append(notes, "the file system does not keep the modes of files: mirror nothing private to it")
	}
	if o := s.o; o.Group != "" && o.Group != o.Owner && o.fileMode()&0o040 != 0 && len(s.desired.NoGroup) > 0 {
		notes = append(notes, fmt.Sprintf("the group %s cannot read %s, first %s, because file_mode never widens a stored mode: "+
			"always write them with mode 0640, or render them by a template that has file_mode",
			o.Group, printable.Plural(len(s.desired.NoGroup), "file", "files"), slices.Min(slices.Collect(maps.Keys(s.desired.NoGroup)))))
	}
	notes = append(notes, s.limitedNotes()...)
	if err := s.owner.lookUpError(); err != nil {
		notes = append(notes, fmt.Sprintf("files keep their previous owner and group: %v", err))
	}
	if why := s.board.get().Unchecked; why != "" {
		notes = append(notes, why)
	}
	return append(notes, s.ledger.rewriteNotes()...)
}

// limitedNotes names the files that fewer users can read than their stored modes allow. Two wishes conflict there, and the setting wins.
func (s *session) limitedNotes() []string {
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(s.desired.Limited)), func(path string) bool { return s.widerFiles.found[path] })
	if len(paths) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("file_mode %04o lets fewer users read these files than their stored modes allow: %s; "+
		"if an application needs that access, remove or widen file_mode", s.o.FileMode, nameSome(paths))}
}

// namedInNote is how many paths a note names.
const namedInNote = 10

// nameSome lists the first paths for a note. It does not count the others, because each new text is logged.
func nameSome(paths []string) string {
	if len(paths) > namedInNote {
		return strings.Join(paths[:namedInNote], ", ") + ", and more"
	}
	return strings.Join(paths, ", ")
}

// Progress says how far a mirror is with one path.
type Progress struct {
	// Version is what the file has; zero: the mirror keeps no file there.
	Version record.Version
	// Missing reports whether the file that the mirror put there is gone or was changed, or the mirror is halted.
	Missing bool
	// Unmanaged reports whether there is a file although Version is zero. The mirror does not remove it when its value is deleted.
	Unmanaged bool
	// Trial reports whether the change that brought it may still be rolled back.
	Trial bool
	// Unchecked reports whether the check has not passed the files, because an earlier release could not show them to it.
	Unchecked bool
	// Due names the triggers of which no run has seen the path's last change.
	Due []string
	// Fault says why the file cannot be as wanted; zero: no reason is known.
	Fault holdup.Reason
	// FaultOf is the version that Fault concerns; zero: any.
	FaultOf record.Version
	// Kind is that of Fault.
	Kind progress.FaultKind
	// Verdict is on the file as it is, or on its absence. Next is on the version that Fault keeps out of it.
	Verdict, Next progress.Verdict
	// Failed says why the run of Options.Trial failed that is owed for the file as it is; empty: none failed.
	Failed string
	// Aside reports whether the next version is tried without a stopped change, see Snapshot.Aside.
	Aside bool
	// MadeOf has the values in the file of a Composer, if the mirror can hold changes back; nil: not known. Nobody may change it.
	MadeOf map[string]record.Version
	// SameText reports, for a value of a Composer, that the file has got no other text by it. See Text.WithVerdictOn.
	SameText bool
}

// pathFault says why a path is not as wanted, and in which version.
type pathFault struct {
	reason  holdup.Reason
	version record.Version
	kind    progress.FaultKind
}

// PrefixIsValue says why the value at the prefix of a directory has no file.
const PrefixIsValue = layout.PrefixIsValue

// Takes reports whether the mirror keeps a file for a path of the source.
func (m *Mirror) Takes(path string) bool {
	rel := record.Relative(m.o.Prefix, path)
	return record.Covers(m.o.Prefix, path) && !record.Reserved(path) && rel != "" && m.filter.Takes(rel)
}

// Progress returns how far the mirror is with a path of the source; false if it does not mirror the path. Fault names no
// other path and repeats no output of commands, because the asking host may not be allowed to read them.
func (m *Mirror) Progress(path string) (p Progress, mirrored bool) {
	rel := record.Relative(m.o.Prefix, path)
	if !m.Takes(path) {
		return p, false
	}
	j := m.opened()
	known, state, unchecked := m.board.fault(rel)
	p.Fault, p.FaultOf, p.Kind, p.Unchecked = known.reason, known.version, known.kind, unchecked
	switch {
	case !p.Fault.IsZero():
	case layout.CheckName(rel) != "":
		p.Fault = holdup.Fault(layout.CheckName(rel))
	case state == StateHalted, state == StateFailing:
		p.Fault, p.Kind = holdup.Fault("the mirror is "+string(state)), progress.FaultMirror
	}
	if j == nil {
		return p, true
	}
	p.Version, p.Trial, p.Due, p.Verdict = j.Progress(rel)
	if p.Verdict.Result == progress.ResultRefused && slices.Contains(p.Due, owedName) {
		p.Failed = p.Verdict.Why
	}
	if len(m.o.Trial) == 0 && len(m.o.Triggers.Covering(path)) == 0 { // a trigger has run for other files of the change
		p.Verdict.Tests &^= progress.TestCommand
	}
	if p.Kind == progress.FaultNoRoom {
		p.Next = progress.Verdict{Result: progress.ResultUnjudged}
	} else if !p.Fault.IsZero() {
		p.Next = verdictOnAbsent(j.Summary().Verdict)
	}
	p = m.withAside(path, p)
	if b, _ := j.Base(rel); b.MadeOf != "" {
		if b.Version != p.Version { // the file has just changed, and the verdict is that of other values
			return m.Progress(path)
		}
		p.MadeOf = m.valuesIn(b.MadeOf)
	}
	p.Missing = state == StateHalted || !m.inPlace(j, rel)
	if p.Fault == holdup.Fault(whyEditStays) && p.FaultOf == p.Version { // that is no verdict on the version, which must not stop on other hosts
		p.Missing = true
		p.Next = progress.Verdict{Result: progress.ResultUnjudged}
	}
	if p.Version.IsZero() {
		p = m.withUnmanaged(j, rel, p)
	}
	if p.Fault.IsZero() && j.Summary().Header.ID != "" && !m.marked() {
		p.Missing = true
		if m.continuation(j) == halts { // else it comes back by itself
			p.Fault, p.Kind = holdup.Fault("the directory of the mirror is gone, or was emptied or replaced"), progress.FaultMirror
		}
	}
	return p, true
}

// withAside returns the progress of a file for one value in it. If that is set aside, the fault of the stopped change is not its own.
func (m *Mirror) withAside(path string, p Progress) Progress {
	a, aside := m.gate.SetAside()[path]
	if !aside || p.Kind == progress.FaultMirror {
		return p
	}
	p.Aside, p.FaultOf, p.Kind, p.Next = true, a.Planned.Version, progress.FaultLocal, progress.Verdict{Result: progress.ResultUnjudged}
	switch {
	case a.Held != "": // its text may name other paths
		p.Fault, p.Kind = holdup.Reason{Kind: holdup.WaitStoppedAside, Held: true}, progress.FaultHeld
	case a.Refusal.Why != "":
		p.Fault, p.Next = holdup.Fault(a.Refusal.Why), a.Refusal.Verdict()
	case m.kind.composer != nil:
		p.Fault = holdup.Reason{}
	}
	return p
}

// parsedValues is a text of Values.String with the paths that have a value.
type parsedValues struct {
	text  string
	shown map[string]record.Version
}

// valuesIn returns the values in a composed file. It keeps the last result: one question may ask for the progress of hundreds of them.
func (m *Mirror) valuesIn(madeOf string) map[string]record.Version {
	last := m.madeOf.Load()
	if last == nil || last.text != madeOf {
		last = &parsedValues{madeOf, step.ParseValues(madeOf).Shown()}
		m.madeOf.Store(last)
	}
	return last.shown
}

// marked reports whether the root has its marker.
func (m *Mirror) marked() bool {
	_, err := m.disk.Lstat(filepath.Join(m.o.Dir, layout.Marker))
	return err == nil
}

// inPlace reports whether a file has the size that the mirror wrote. The periodic check reads the content, too.
func (m *Mirror) inPlace(j *journal.Journal, rel string) bool {
	b, based := j.Base(rel)
	if !based || b.Left != nil || m.o.keepsEdits() {
		return b.Left == nil
	}
	info, err := m.disk.Lstat(filepath.Join(m.o.Dir, j.Summary().Generation, rel))
	return err == nil && info.Mode().IsRegular() && info.Size() == b.Size
}
