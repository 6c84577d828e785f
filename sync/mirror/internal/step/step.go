// Package step chooses how the directory of a mirror moves from one state to the next. Usually a step is the whole plan, and ends at
// the state of the source. If waves hold the change, or a command refused it, the directory stays at its last good state, and smaller
// steps apply on top of that:
//
//	part     what is in it                                              waits for waves  commands can refuse it
//	change   all other differences from the source; never split         yes              yes
//	aside    values with a TTL behind a stopped change, see aside.go    yes              yes
//	exempt   rollouts, confirmed removals, the value before a           no               yes
//	         revoked one
//	duties   expired and revoked files go, lost files come back, a      no               no
//	         rollout that was taken back is undone
//
// A step includes the duties, and a change includes what is exempt. Duties lead to a state that is known to be good, or remove what must not stay on any
// disk. No command can refuse them, nor a change that an operator accepted.
//
// A Stepper decides, and keeps its decisions in the journal. It reaches source and disk only through Directory, and blocks as that
// does. One goroutine uses it; the Gate is safe for concurrent use.
package step

import (
	"context"
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/internal/stall"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// HeldBack is mirror.HeldBack.
const HeldBack = "held back: "

// Directory is the mirror's side: its source, and its files. Paths are relative unless a comment says otherwise.
type Directory interface {
	// Desired returns what the source shows at a path, and DesiredPaths all paths that it shows.
	Desired(path string) (plan.Desired, bool)
	DesiredPaths() []string
	// Pin replaces what is desired at a path; the zero value is no file.
	Pin(path string, d plan.Desired)
	// Causes returns why the source does not show these versions, by the source's paths. The caller may add to the result.
	Causes(ctx context.Context, versions map[string]record.Version) (map[string]Cause, error)
	// Expiries returns when versions with a TTL expire, with all their renewals, by the source's paths. It leaves out what is not known.
	Expiries(ctx context.Context, versions map[string]record.Version) (map[string]time.Time, error)
	// Present lists the source anew, and returns the versions by the source's paths.
	Present(ctx context.Context) (Values, error)
	// Describe returns those of the versions that the source still has.
	Describe(ctx context.Context, versions map[string]record.Version) (map[string]plan.Desired, error)
	// SameContent returns the paths whose file has the content of the desired version.
	SameContent(ctx context.Context, items []plan.Item) (layout.Set, error)
	// BeforeRetry is called before a step that was refused is applied again.
	BeforeRetry(ctx context.Context) error
	// Apply carries out a plan. If a command refuses it, Apply calls Stepper.Refuse.
	Apply(ctx context.Context, p plan.Plan) error
	// Outdated reports whether the source lacked a version in this pass, so that another pass follows.
	Outdated() bool
	// Mark has a path compared again. Fail records why it is not as wanted, unless it is in place or has a reason already.
	Mark(path string)
	Fail(path, why string)
	// Failure returns why a path is not as wanted; empty if there is no reason.
	Failure(path string) string
}

// Options are the settings of a mirror that decide about its steps.
type Options struct {
	Dir      Directory
	Composer Composer // nil: the source shows values as they are
	Journal  *journal.Journal
	Gate     *Gate

	Prefix, File string
	Takes        func(path string) bool
	Direction    plan.Direction
	RestoreDrift bool
	Waves        bool         // changes wait for their turn
	Guarded      bool         // a change can wait or be refused
	Once         bool         // the session ends when everything is done
	Commands     string       // names the commands that can refuse a change
	Work         *stall.Timer // of the mirror
	// Running is mirror.Options.Running.
	Running func(ctx context.Context) (differs map[string]record.Version, known bool, err error)
}

// Stepper chooses and takes the steps of one session. A pass is BeginPass, then FindCauses and Advance until no more follows, then
// EndPass.
type Stepper struct {
	Options
	Retry      bool      // this pass tries again what failed for a cause outside the files; the caller sets it
	Refused    string    // why the last step was refused; empty: it was not
	Pending    Pending   // as of the last plan
	NextExpiry time.Time // of a file that stays at its last good version; zero: none
	Pinned     bool      // the desired files are not those of the source, see fill.go
	FillHeld   string    // why the first fill waits for its turn; empty: it does not
	Unsure     bool      // with FillHeld: the source may show a stopped change, and only a confirmation lets it through

	fills     bool // the next step is the first fill, and waits for no turn
	mayGoBack bool // the journal has a last good state, which is tried if the source's is refused

	split bool // a rollout hides a part of the change in the last plan

	causes     map[string]Cause // of the last plan, by path
	confirmed  layout.Set       // removals that an operator agreed to before this pass
	step       step             // that is under way
	tried      attempts
	refusedNow map[string]bool    // digests of the states that were refused in this pass
	unwritten  map[Planned]string // see returnTurn
}

// New returns a Stepper whose first pass is a retry. A step that was on trial when the last session ended is still under way.
func New(o Options) *Stepper {
	s := &Stepper{Options: o, Retry: true, refusedNow: map[string]bool{}}
	if now := o.Journal.Summary(); len(now.Undo) > 0 && now.Refusals.Attempt.Last {
		s.step = step{whole: true, change: now.Refusals.Attempt.Change}
	}
	return s
}

// BeginPass starts a pass, with the removals that an operator has agreed to.
func (s *Stepper) BeginPass(confirmed layout.Set) {
	s.confirmed, s.tried, s.NextExpiry = confirmed, attempts{}, time.Time{}
}

// EndPass ends a pass. With again, the next step needs a new session: its desired files are other ones.
func (s *Stepper) EndPass() (again bool, err error) {
	s.Retry = false
	clear(s.refusedNow)
	return s.endFill()
}

// Forced reports whether no command may refuse the step that is under way.
func (s *Stepper) Forced() bool { return s.step.forced }

// Incomplete reports whether some files of the step under way cannot be written, so that commands see another state.
func (s *Stepper) Incomplete() bool {
	return slices.ContainsFunc(s.step.items, func(i plan.Item) bool { return s.Dir.Failure(i.Path) != "" })
}

// InTurn reports whether the step that is under way has a change that has waited for its turn.
func (s *Stepper) InTurn() bool { return s.Waves && s.step.change != "" && !s.step.forced && !s.fills }

// Fills reports whether the step that is under way is the first fill, and has waited for no turn.
func (s *Stepper) Fills() bool { return s.fills }

func (s *Stepper) absolute(path string) string { return record.Join(s.Prefix, path) }
func (s *Stepper) relative(path string) string { return record.Relative(s.Prefix, path) }

// desired returns what the source shows at a path; the zero value for no file.
func (s *Stepper) desired(path string) plan.Desired {
	d, _ := s.Dir.Desired(path)
	return d
}

// part is a row of the table in the package comment.
type part uint8

const (
	partChange part = iota
	partExempt
	partDuty
)

// partOf says where the step from one version of a path to another belongs. A zero version is no file.
func partOf(why Cause, had, next record.Version) part {
	switch {
	case why == TakenBack && (had.IsZero() || next.Compare(had) < 0), why.void() && next.IsZero():
		return partDuty
	case why == Confirmed, why == Rollout, why == Renewed, why == Revoked && next.Compare(had) < 0:
		return partExempt
	}
	return partChange
}

// parts are the writes and removals of a plan, by part.
type parts struct {
	change, exempt, duties []plan.Item
	differences            []difference // of change
	moves                  bool         // exempt or duties change a value, other than by its expiry
	// lastGood are steps for paths that stay at their last good state, in place of their items in change and exempt. They are
	// duties, except for a composed file.
	lastGood []plan.Item
	// back undoes a rollout that had replaced other versions than the source shows. It comes before any decision about the change.
	back step

	// See aside.go. What is set aside is not in change and differences.
	aside      []difference
	asideItems []plan.Item
	inherited  journal.Refusal // of values that have become the change; zero: none
	top        Values          // of a composed file: its last good values, with the steps that wait for nobody
	text       plan.Desired    // of a composed file: the change without what is set aside
}

// accepted reports whether an operator has accepted all of the change for all hosts.
func (all *parts) accepted() bool {
	return len(all.differences) > 0 && !slices.ContainsFunc(all.differences, func(d difference) bool { return !d.accepted })
}

// step is what one call of apply is meant to do.
type step struct {
	items  []plan.Item
	forced bool   // no command can refuse it
	whole  bool   // it ends at the state of the source, apart from what is set aside
	aside  bool   // it adds values that are set aside
	down   bool   // with aside: the service did not work before it
	change string // digest of the change in it
	values Values // of its text, if another one may have been composed since
}

// attempts is what one pass has tried so far. It tries each kind of step once.
type attempts struct {
	whole, aside, exempt, back bool
	refusal                    string // why the whole step was refused
	stopped                    bool   // the pass left something undone because of a refusal
}

// mayStayBehind reports whether the next step may be less than the whole plan. Only then is the source asked why paths have changed.
func (s *Stepper) mayStayBehind() bool {
	return s.Waves || s.Guarded && s.Journal.Summary().Refusals.Any()
}

// Advance takes the next step of a plan. It reports whether another step may follow, which needs a new plan.
func (s *Stepper) Advance(ctx context.Context, p plan.Plan) (more bool, err error) {
	tried := &s.tried
	if !s.Guarded {
		return false, s.applyStep(ctx, p, step{items: p.Changes()})
	}
	all, err := s.divide(ctx, p.Changes())
	if err != nil {
		return false, err
	}
	if len(all.back.items) > 0 && !tried.back && s.refusalOf(all.back) == "" {
		tried.back = true
		return true, s.applyPart(ctx, p, all.back)
	}
	if err := s.setAside(ctx, &all); err != nil {
		return false, err
	}
	s.publishAside(all.aside)
	whole := s.wholeStep(p, all)
	if err := s.keepRefusal(all, whole); err != nil {
		return false, err
	}
	refusal := tried.refusal
	if refusal == "" {
		refusal = s.refusalOf(whole)
	}
	s.split = len(all.change) > 0 && s.hidesPartOfChange()
	if why := s.Held(); why != "" {
		refusal = HeldBack + why
	}
	turn := s.turn(all, whole.change, refusal != "")
	s.noteBehind()
	if more, err := s.noteStop(all, whole, turn); more || err != nil {
		return more, err
	}
	whole.forced = turn.Confirmed || len(all.change)+len(all.exempt) == 0
	goes := whole.forced || turn.Take && refusal == "" && !tried.whole

	exempt, duties := all.partialSteps(s.Composer != nil)
	// After a refusal the whole step is likely to fail again, and a rollout must not be blamed for that.
	first := !goes || !whole.forced && s.Journal.Summary().Refusals.Any()
	onTop := len(all.change) > 0 && s.Journal.FileCount() > 0 // an empty directory has no state to add to
	if len(exempt.items) > 0 && onTop && first && !tried.exempt && s.refusalOf(exempt) == "" {
		tried.exempt = true
		return true, s.applyPart(ctx, p, exempt)
	}
	if goes {
		tried.refusal, err = s.applyWhole(ctx, p, whole)
		asideIsNext := len(all.aside) > 0 && !s.IsStopped()
		tried.whole = !asideIsNext
		return tried.refusal != "" || asideIsNext, err
	}
	if more, err := s.advanceAside(ctx, p, all, duties); more || err != nil {
		return more, err
	}
	if err := s.applyPart(ctx, p, duties); err != nil {
		return false, err
	}
	s.leaveBehind(all, refusal, exempt)
	s.leaveAside(all.asideItems)
	return false, nil
}

// Held returns why only a confirmation lets the change through, although no host has refused it; empty if that is not so.
func (s *Stepper) Held() string {
	switch {
	case s.Unsure:
		return s.FillHeld
	case s.split:
		return "a rollout has replaced a part of the change, so the rest waits for its end"
	}
	return ""
}

// partialSteps returns the steps that stay on top of the last good state. Exempt is empty if it would be no more than duties.
func (all *parts) partialSteps(composed bool) (exempt, duties step) {
	duties = step{forced: true, items: slices.Concat(all.duties, all.lastGood)}
	if composed { // its text may be one that no command has seen
		return step{items: duties.items, values: all.top}, step{forced: true, items: all.duties}
	}
	if len(all.exempt) == 0 {
		return step{}, duties
	}
	moves := make(map[string]bool, len(all.exempt))
	for _, i := range all.exempt {
		moves[i.Path] = true
	}
	others := slices.DeleteFunc(slices.Clone(duties.items), func(i plan.Item) bool { return moves[i.Path] })
	return step{items: append(others, all.exempt...)}, duties
}

// divide sorts the writes and removals of a plan into parts.
func (s *Stepper) divide(ctx context.Context, items []plan.Item) (all parts, err error) {
	before := s.beforeRollouts(func(path string) Cause { return s.causes[s.relative(path)] })
	for _, i := range items {
		in := partOf(s.causes[i.Path], i.Base.Version, nextVersion(i))
		if _, stopped := before[s.absolute(i.Path)]; stopped {
			in = partChange
		}
		switch {
		case i.HasBase && i.Base.Version == nextVersion(i) && (i.HasDesired || i.Base.Left != nil), in == partDuty:
			all.duties = append(all.duties, i)
			all.moves = all.moves || in == partDuty && s.causes[i.Path] != Expired
		case in == partExempt, s.confirmed[i.Path]:
			all.exempt, all.moves = append(all.exempt, i), true
		default:
			all.change = append(all.change, i)
		}
	}
	all.differences = s.itemDifferences(all.change)
	var back []plan.Item
	if len(before) > 0 && !s.tried.back {
		back, err = s.undo(ctx, all.change, before)
	}
	switch {
	case err != nil:
	case len(back) > 0:
		all.back, all.moves = step{forced: true, items: append(back, all.duties...)}, true
	case !s.mayStayBehind(), s.fills:
	case s.Composer != nil:
		err = s.divideComposed(ctx, &all)
	default:
		all.lastGood, err = s.keepLastGood(ctx, slices.Concat(all.change, all.exempt))
	}
	return all, err
}

// nextVersion returns the version that a write or removal leads to; zero for a removal.
func nextVersion(i plan.Item) record.Version {
	if !i.HasDesired {
		return record.Version{}
	}
	return i.Desired.Version
}

// isLost reports whether the file of an item is gone or changed, or a rollback has left it, and the mirror has to bring it back.
func (s *Stepper) isLost(i plan.Item) bool {
	intact := i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase
	return i.Base.Left != nil || i.HasBase && !i.Base.Adopted() && !intact && s.Direction == plan.Pull && s.RestoreDrift
}

// keepLastGood returns the duties for paths whose next version may not go live. A file whose version expired or was revoked goes,
// unless the next one has the same bytes. A lost file is written again with the version that it had, if the source still has that.
func (s *Stepper) keepLastGood(ctx context.Context, items []plan.Item) (duties []plan.Item, err error) {
	var void []plan.Item
	lost := map[string]record.Version{}
	for _, i := range items {
		switch {
		case i.Base.Left != nil && (i.Base.Version.IsZero() || s.causes[i.Path].void()): // the last good state has no file there
			i.HasDesired = false
			duties = append(duties, i)
		case s.causes[i.Path].void() && i.OnDisk.Kind == plan.Regular && (i.OnDisk.SameAsBase || s.Direction == plan.Pull):
			void = append(void, i)
		case s.isLost(i):
			lost[i.Path] = i.Base.Version
		}
	}
	same, err := s.Dir.SameContent(ctx, void)
	if err != nil {
		return nil, err
	}
	for _, i := range void {
		i.HasDesired = same[i.Path]
		duties = append(duties, i)
	}
	had, err := s.Dir.Describe(ctx, lost)
	for _, i := range items {
		if f, ok := had[i.Path]; ok {
			i.Desired, i.HasDesired = f, true
			duties = append(duties, i)
		}
	}
	return duties, err
}

// applyWhole brings the directory to the state of the source. It returns why a command refused that.
func (s *Stepper) applyWhole(ctx context.Context, p plan.Plan, whole step) (refusal string, err error) {
	if _, again := s.recordedRefusal(whole); again && !whole.forced {
		if err := s.Dir.BeforeRetry(ctx); err != nil {
			return "", err
		}
	}
	apply := s.applyStep
	if len(s.Gate.SetAside()) > 0 {
		apply = s.applyPart
	}
	if err := apply(ctx, p, whole); err != nil || s.Refused != "" {
		return s.Refused, err
	}
	s.Pending = Pending{}
	s.Gate.clear()
	s.returnTurn(whole.items)
	if s.Pinned || s.Dir.Outdated() || len(p.Edited) > 0 { // the edit keeps a refused change out of the plan
		return "", nil
	}
	return "", s.clearRefusals()
}

// applyPart takes a step that leaves a part of the plan undone. All paths are looked at again.
func (s *Stepper) applyPart(ctx context.Context, p plan.Plan, st step) error {
	all := p.Changes()
	p.SetChanges(st.items)
	err := s.applyStep(ctx, p, st)
	for _, i := range all {
		if b, _ := s.Journal.Base(i.Path); b.Version != nextVersion(i) {
			s.Dir.Mark(i.Path)
		}
	}
	return err
}

// applyStep carries out a plan, which has the items of the step. It sets s.Refused.
func (s *Stepper) applyStep(ctx context.Context, p plan.Plan, st step) error {
	s.step, s.Refused = st, ""
	defer func() { s.step = step{} }()
	if st.values != nil && len(s.Gate.SetAside()) > 0 { // the source has only the text that it composed last
		if _, _, err := s.Composer.Compose(ctx, st.values); err != nil {
			return err
		}
	}
	return s.Dir.Apply(ctx, p)
}

// leaveBehind records why paths stay at their last good state, and when the first of their files expires. Paths that only wait for
// their turn stay dirty.
func (s *Stepper) leaveBehind(all parts, refusal string, exempt step) {
	refuse := func(items []plan.Item, why string) {
		if why == "" {
			return
		}
		for _, i := range items {
			s.Dir.Fail(i.Path, why)
			s.tried.stopped = true
		}
	}
	if len(all.change) > 0 && len(all.exempt) > 0 {
		refuse(all.exempt, s.refusalOf(exempt))
	}
	refuse(slices.Concat(all.change, all.exempt), refusal)
	for _, i := range all.change {
		if why := s.unwritten[s.planned(i)]; why != "" && !s.Pending.Decision.Held {
			s.Dir.Fail(i.Path, why)
		}
	}
	for _, i := range slices.Concat(all.change, all.exempt) {
		s.expectExpiry(i.Base.Expires)
	}
	restored := make(map[string]bool, len(all.lastGood))
	for _, i := range all.lastGood {
		restored[i.Path] = true
	}
	for _, i := range all.change {
		if s.isLost(i) && !restored[i.Path] && !s.causes[i.Path].void() {
			s.Dir.Fail(i.Path, "the file is lost, its last good version is not in the store any more, and the next one has to wait")
		}
	}
}

// turn returns the decision about the change in a plan. A change keeps its turn when it is tried again, also after a restart.
func (s *Stepper) turn(all parts, digest string, refused bool) (t Turn) {
	files := make(map[string]Planned, len(all.change))
	for _, i := range all.change {
		files[i.Path] = s.planned(i)
	}
	if s.Composer != nil && len(all.aside) > 0 {
		files[s.File] = all.textWithoutAside(files[s.File], digest)
	}
	switch {
	case all.accepted():
		t = Turn{Take: true, Confirmed: true}
	case !s.Waves, s.fills, s.Journal.Summary().Refusals.Whole.Change == digest:
		t = Turn{Take: true}
	}
	t, s.Pending = s.Gate.ask(files, refused, t)
	return t
}

func (s *Stepper) planned(i plan.Item) Planned {
	return Planned{Path: s.absolute(i.Path), Version: nextVersion(i), Had: i.Base.Version}
}

// returnTurn has the items of a step that could not be written wait for another turn, and keeps their faults for that time. Other hosts
// do not wait for them, so by the next try one of these may have refused the change, or be trying it.
func (s *Stepper) returnTurn(items []plan.Item) {
	if !s.Waves {
		return
	}
	s.unwritten = map[Planned]string{}
	for _, i := range items {
		if why := s.Dir.Failure(i.Path); why != "" {
			s.unwritten[s.planned(i)] = why
		}
	}
	s.Gate.endTurn(len(s.unwritten) > 0)
}
