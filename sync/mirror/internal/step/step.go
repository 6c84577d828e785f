// Package step chooses how the directory of a mirror moves from one state to the next. Usually a step is the whole plan, and ends at
// the state of the source. If waves hold the change, or a command refused it, the directory stays at its last good state, and smaller
// steps apply on top of that:
//
//	part     what is in it                                              waits for waves  commands can refuse it
//	change   all other differences; see released.go and delay.go        yes              yes
//	aside    values with a TTL and missed rollouts behind a stopped     yes              yes
//	         change, see aside.go
//	exempt   rollouts, confirmed removals, the value before a           no               yes
//	         revoked one
//	duties   expired and revoked files go, lost files come back, a      no               no
//	         rollout that was taken back is undone
//
// A step includes the duties, and a change includes what is exempt. Duties lead to a state that is known to be good, or remove what must not stay on any
// disk. No command can refuse them, nor a change that an operator accepted, nor a refill with the last good state. Such steps are
// forced. Only the undo of a local edit may be left out of one, which Directory.Apply decides; for a refill, see SkipRefill.
//
// A Stepper decides, and keeps its decisions in the journal. It reaches source and disk only through Directory, and blocks as that
// does. One goroutine uses it; the Gate is safe for concurrent use.
package step

import (
	"context"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Directory is the mirror's side: its source, and its files. Paths are relative unless a comment says otherwise.
type Directory interface {
	// Desired returns what the source shows at a path, and DesiredPaths all paths that it shows.
	Desired(path string) (plan.Desired, bool)
	DesiredPaths() []string
	// Pin replaces what is desired at a path; the zero value is no file.
	Pin(path string, d plan.Desired)
	// Causes returns why the source does not show these versions, by the source's paths. The caller may add to the result.
	Causes(ctx context.Context, versions map[string]record.Version) (map[string]Cause, error)
	// Lifetimes returns those of versions, by the source's paths.
	Lifetimes(ctx context.Context, versions map[string]record.Version) (map[string]Lifetime, error)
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
	Lookout  Lookout

	Prefix, File string
	Takes        func(path string) bool
	Direction    plan.Direction
	RestoreDrift bool
	Waves        bool         // changes wait for their turn
	Probes       bool         // a step lasts for the hold
	Guarded      bool         // a change can wait or be refused
	Once         bool         // the session ends when everything is done
	Commands     string       // names the commands that can refuse a change
	Work         *stall.Timer // of the mirror
	MayRun       func() bool  // reports whether the host has its restart lock; nil: it needs none
	// Running is mirror.Options.Running.
	Running func(ctx context.Context) (differs map[string]record.Version, known bool, err error)
}

// Standing is where the steps so far have left the directory.
type Standing struct {
	Pending    Pending   // as of the last plan
	Delayed    []string  // the paths of the last plan that wait for a large value, see delay.go
	NextExpiry time.Time // of a file that stays at its last good version; zero: none
	Pinned     bool      // the desired files are not those of the source, see fill.go
	FillHeld   string    // why the first fill waits for its turn; empty: it does not
	Unsure     bool      // with FillHeld: the source may show a stopped change, and only a confirmation lets it through
	FillWaited bool      // the first fill has given way while it waited for the restart lock
	Choice     Choice    // see once.go
}

// Stepper chooses and takes the steps of one session. A pass is BeginPass, then FindCauses and Advance until no more follows, then
// EndPass.
type Stepper struct {
	o       Options
	now     Standing
	retry   bool   // this pass tries again what failed for a cause outside the files
	refusal string // why the last step was refused; empty: it was not

	fills       bool // the next step is the first fill, and waits for no turn
	vouched     bool // with fills: other hosts have said that they run these files
	mayGoBack   bool // the journal has a last good state, which is taken if a newer one is refused
	skipsRefill bool // see SkipRefill

	delay      Delay      // of the last plan
	successors layout.Set // of expiring files in that plan, if it has a delay
	split      bool       // a rollout hides a part of the change in the last plan

	began      time.Time           // of the session
	plannedAt  time.Time           // when the last plan began
	probed     time.Time           // see noteProbe
	failedLast bool                // the same
	causes     map[string]Cause    // of the last plan, by path
	voidEnds   map[string]Lifetime // of its revoked versions, by path in the source
	lifetimes  map[string]Lifetime // of the last plan, by the source's paths
	confirmed  layout.Set          // removals that an operator agreed to before this pass
	plan       planFacts           // of the last plan
	step       step                // that is under way
	rest       Rest                // beside that step
	asked      askedChange
	rollout    refusedRollout
	tried      attempts
	refusedNow map[string]bool    // digests of the states that were refused in this pass
	unwritten  map[Planned]string // see returnTurn
	group      int                // see groupSize
	retries    asideRetries
}

// New returns a Stepper whose first pass is a retry. A step that was on trial when the last session ended is still under way.
func New(o Options) *Stepper {
	s := &Stepper{o: o, retry: true, began: time.Now(), refusedNow: map[string]bool{}}
	now := o.Journal.Summary()
	switch {
	case len(now.Undo) == 0:
	case now.Attempt.Last:
		s.step = step{whole: true, change: now.Attempt.Change}
	case now.Fill != journal.Filled && !now.Refuses(): // after a refusal, the fill may have been held like a change
		s.step = step{resumesFill: true}
	}
	return s
}

// BeginPass starts a pass, with the removals that an operator has agreed to.
func (s *Stepper) BeginPass(confirmed layout.Set) {
	s.confirmed, s.tried, s.now.NextExpiry = confirmed, attempts{}, time.Time{}
}

// SourceMoved says that the next plan of this pass has other desired files, which may be the repair.
func (s *Stepper) SourceMoved() { s.tried.refusal = "" }

// EndPass ends a pass. With again, the next step needs a new session: its desired files are other ones.
func (s *Stepper) EndPass() (again bool, err error) {
	s.retry = false
	clear(s.refusedNow)
	return s.endFill()
}

// Standing returns the result of the steps so far.
func (s *Stepper) Standing() Standing { return s.now }

// RetryNext makes the next pass a retry.
func (s *Stepper) RetryNext() { s.retry = true }

// Retries reports whether this pass is a retry.
func (s *Stepper) Retries() bool { return s.retry }

// Refused reports whether a command has refused the step that is under way.
func (s *Stepper) Refused() bool { return s.refusal != "" }

// Forced reports whether no command may refuse the step that is under way.
func (s *Stepper) Forced() bool { return s.step.forced }

// Confirmed reports whether an operator has forced the step that is under way.
func (s *Stepper) Confirmed() bool { return s.step.forced && s.plan.confirmed }

// Incomplete reports whether some files of the step under way cannot be written, so that commands see another state.
func (s *Stepper) Incomplete() bool { return s.failsAny(s.step.items) }

func (s *Stepper) failsAny(items []plan.Item) bool {
	return slices.ContainsFunc(items, func(i plan.Item) bool { return s.o.Dir.Failure(i.Path) != "" })
}

// InTurn reports whether the step that is under way has a change that has waited for its turn.
func (s *Stepper) InTurn() bool {
	return s.o.Waves && s.step.change != "" && !s.step.forced && !s.fills
}

// IsInterim reports whether the step that is under way only takes expired values out of a text, while new ones wait in waves. No other
// host relies on its verdict.
func (s *Stepper) IsInterim() bool { return s.step.interim }

// DropsWhileDown reports whether the step that is under way only removes values with a TTL from a service that was down before it.
func (s *Stepper) DropsWhileDown() bool { return s.step.unprobed }

// Fills reports whether the step that is under way is the first fill, and has waited for no turn.
func (s *Stepper) Fills() bool { return s.fills }

// FillsAsOthers is Fills for files that other hosts with the same waves run.
func (s *Stepper) FillsAsOthers() bool { return s.fills && s.vouched }

// ResumesFill is Fills for a step that the last session has left on trial.
func (s *Stepper) ResumesFill() bool { return s.step.resumesFill }

func (s *Stepper) absolute(path string) string { return record.Join(s.o.Prefix, path) }
func (s *Stepper) relative(path string) string { return record.Relative(s.o.Prefix, path) }

// desired returns what the source shows at a path; the zero value for no file.
func (s *Stepper) desired(path string) plan.Desired {
	d, _ := s.o.Dir.Desired(path)
	return d
}

// step is what one call of apply is meant to do.
type step struct {
	items    []plan.Item
	forced   bool   // no command can refuse it
	whole    bool   // it ends at the state of the source, apart from what is set aside
	aside    bool   // it adds values that are set aside
	ahead    bool   // it adds the part of a change that waits for no large value; a refusal counts for that change
	interim  bool   // see IsInterim
	drops    bool   // it only removes values with a TTL
	unprobed bool   // see DropsWhileDown
	expiring bool   // it only changes values with a TTL
	revives  bool   // see MayRevive
	revived  bool   // with aside: see FollowsRevival
	down     bool   // with aside or ahead: the service did not work before it
	change   string // digest of the change in it
	values   Values // of its text, if another one may have been composed since

	resumesFill bool // see ResumesFill
}

// planFacts is what the causes of a plan do not say about its steps.
type planFacts struct {
	confirmed bool            // an operator has forced its change
	urgent    bool            // the text of its composed file takes a value back
	missed    map[string]bool // the source's paths at which it has a rollout that this host has missed
}

// attempts is what one pass has tried so far. It tries each kind of step once.
type attempts struct {
	whole, exempt, back bool
	exemptWaits         bool   // the next pass plans the exempt step again, so the change neither overtakes it nor lends it its refusal
	expiriesWait        bool   // the exempt step was put off for a moment; see Stepper.expiriesWait
	aside               string // the change in that step; empty: it was not tried
	ahead               string // the state that this step leads to; empty: it was not tried
	together            bool   // see advanceTogether
	repaired            bool   // the whole step has passed, and has left values aside
	refusal             string // why the whole step was refused
	stopped             bool   // the pass left something undone because of a refusal
}

// mayStayBehind reports whether the next step may be less than the whole plan. Only then is the source asked why paths have changed.
func (s *Stepper) mayStayBehind() bool {
	return s.o.Waves || s.now.Choice.Keeps || s.delay != NoDelay || (s.o.Guarded && s.o.Journal.Summary().Refuses())
}

// Advance takes the next step of a plan. It reports whether another step may follow, which needs a new plan.
func (s *Stepper) Advance(ctx context.Context, p plan.Plan) (more bool, err error) {
	tried := &s.tried
	s.plan = planFacts{}
	s.noteValues(p)
	if !s.o.Guarded {
		return s.advanceUnguarded(ctx, p)
	}
	if err := s.adoptRefusal(); err != nil {
		return false, err
	}
	all, err := s.divideWithRollout(ctx, p.Changes())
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
	if err := s.takeReleased(ctx, &all); err != nil {
		return false, err
	}
	defer s.noteRest(&all)()
	s.publishAside(all.aside, all.top)
	whole := s.wholeStep(p, all)
	if err := s.keepRefusal(all, whole); err != nil {
		return false, err
	}
	s.publishRefused(all, whole)
	s.noteRollout(all, whole) // the refusal may be older than the knowledge that it is a rollout
	refusal := tried.refusal
	if refusal == "" {
		refusal = s.refusalOf(whole)
	}
	if refusal == "" {
		refusal = s.refusalWhileDelayed(&all, whole)
	}
	if refusal == "" {
		refusal = s.refusalWithoutLock(&all, whole)
	}
	s.split = len(all.change) > 0 && s.hidesPartOfChange()
	if why := s.Held(); !why.IsZero() {
		refusal = why.String()
	}
	turn := s.turn(all, whole.change, refusal != "")
	s.plan.confirmed = turn.Confirmed
	s.noteBehind()
	if more, err := s.noteStop(all, whole, turn); more || err != nil {
		return more, err
	}
	restores, err := s.restoresLastGood(ctx, whole.items)
	if err != nil {
		return false, err
	}
	if s.delays(&all, turn) {
		return s.advanceDelayed(ctx, p, all, turn, refusal)
	}
	whole.forced = turn.Confirmed || restores || len(all.change)+len(all.exempt) == 0
	goes := whole.forced || (turn.Take && refusal == "" && !tried.whole && !tried.exemptWaits)

	exempt, duties := all.partialSteps(s.o.Composer != nil)
	// After a refusal the whole step is likely to fail again, and a rollout must not be blamed for that.
	first := !goes || !whole.forced && s.o.Journal.Summary().Refuses()
	onTop := len(all.change) > 0 && s.o.Journal.FileCount() > 0 // an empty directory has no state to add to
	untried := len(exempt.items) > 0 && !tried.exempt && s.refusalOf(exempt) == ""
	if untried && onTop && first && !s.expiriesWait(all) {
		exempt.drops, exempt.expiring = all.onlyDrops(nil), all.onlyExpiring(nil)
		exempt.interim = s.o.Waves && !all.moves && s.backendsWait(all)
		return true, s.applyExempt(ctx, p, all, exempt)
	}
	if goes {
		tried.refusal, err = s.applyWhole(ctx, p, whole)
		s.noteRollout(all, whole)
		if err == nil && tried.refusal != "" && s.o.Probes {
			err = s.stopRefused(all, whole)
		}
		passed := tried.refusal == "" && !s.o.Dir.Outdated()
		asideIsNext := passed && len(all.aside) > 0 && !tried.repaired // they are the change now
		tried.whole, tried.repaired = !asideIsNext, tried.repaired || asideIsNext
		return tried.refusal != "" || asideIsNext, err
	}
	if more, err := s.advanceAside(ctx, p, all, duties); more || err != nil {
		return more, err
	}
	if more, err := s.advanceTogether(ctx, p, all, whole); more || err != nil {
		return more, err
	}
	if err := s.applyPart(ctx, p, duties); err != nil {
		return false, err
	}
	s.leaveBehind(all, refusal, exempt)
	s.leaveAside(all.asideItems)
	return false, nil
}

// Expire takes a step that only drops expired values, in a session without its source. Such a session cannot see the change, so the step
// decides nothing about it. Expire returns why a command has refused the text of a composed file.
func (s *Stepper) Expire(ctx context.Context, p plan.Plan) (refusal string, err error) {
	st := step{items: p.Changes(), forced: s.o.Composer == nil, drops: true, expiring: true, interim: s.o.Waves}
	if why := s.refusalOf(st); why != "" && !st.forced {
		return why, nil
	}
	s.causes, s.plan = map[string]Cause{}, planFacts{urgent: true}
	for _, i := range p.Removals() {
		s.causes[i.Path] = Expired
	}
	err = s.applyStep(ctx, p, st)
	return s.refusal, err
}

// applyWhole brings the directory to the state of the source. It returns why a command refused that.
func (s *Stepper) applyWhole(ctx context.Context, p plan.Plan, whole step) (refusal string, err error) {
	if _, again := s.recordedRefusal(whole); again && !whole.forced {
		if err := s.o.Dir.BeforeRetry(ctx); err != nil {
			return "", err
		}
	}
	s.o.Gate.setTrying(!whole.forced)
	defer s.o.Gate.setTrying(false)
	apply := s.applyStep
	if len(s.o.Gate.SetAside()) > 0 {
		apply = s.applyPart
	}
	if err := apply(ctx, p, whole); err != nil || s.refusal != "" {
		return s.refusal, err
	}
	s.now.Pending = Pending{}
	s.o.Gate.clear()
	s.returnTurn(whole.items)
	if s.now.Pinned || s.o.Dir.Outdated() || len(p.Edited) > 0 { // the edit keeps a refused change out of the plan
		return "", nil
	}
	return "", s.clearRefusals()
}

// applyExempt takes the step that applies on top of the last good state. It may end undone, as after a wait for the restart lock.
func (s *Stepper) applyExempt(ctx context.Context, p plan.Plan, all parts, exempt step) error {
	err := s.applyPart(ctx, p, exempt)
	s.tried.exempt = true
	s.tried.exemptWaits = !s.Refused() && s.o.Dir.Outdated()
	s.noteRollout(all, exempt)
	return err
}

// applyPart takes a step that leaves a part of the plan undone. All paths are looked at again.
func (s *Stepper) applyPart(ctx context.Context, p plan.Plan, st step) error {
	all := p.Changes()
	p.SetChanges(st.items)
	err := s.applyStep(ctx, p, st)
	for _, i := range all {
		if b, _ := s.o.Journal.Base(i.Path); b.Version != nextVersion(i) {
			s.o.Dir.Mark(i.Path)
		}
	}
	return err
}

// applyStep carries out a plan, which has the items of the step. It sets s.refusal.
func (s *Stepper) applyStep(ctx context.Context, p plan.Plan, st step) error {
	s.step, s.refusal = st, ""
	defer func() { s.step = step{} }()
	if st.values != nil && len(s.o.Gate.SetAside()) > 0 { // the source has only the text that it composed last
		if _, _, err := s.o.Composer.Compose(ctx, st.values); err != nil {
			return err
		}
	}
	err := s.o.Dir.Apply(ctx, p)
	if s.o.Waves && s.o.Probes && !st.forced && !st.interim {
		s.noteProbe()
	}
	return err
}
