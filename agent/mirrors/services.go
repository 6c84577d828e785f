package mirrors

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/internal/fleet"
	"syncagent/crdtstore/record"
	"syncagent/internal/atomicfile"
	"syncagent/internal/pause"
	"syncagent/internal/progress"
	"syncagent/internal/stall"
	"syncagent/sync/mirror"
)

const (
	reportHeld     = time.Second      // how long a report waits for questions
	reportKept     = 15 * time.Second // how long a process counts that does not report
	restartTime    = stall.Limit      // how long a service may be away before that is an alarm
	answerWait     = 250 * time.Millisecond
	commandWait    = 15 * time.Second // how long a process may take for a command
	reportRevision = 2                // see apiv1.ReportMirrorResponse
	maxServices    = 200
	maxQuestions   = 10_000 // for one of them

	// stateGone is the state of a mirror whose service does not run.
	stateGone = "gone"
)

// services are the mirrors and templates of this host that run in processes of their own, as `syncagent mirror`. They report to the
// agent, which asks them how far they are with paths that somebody waits for. Those that ended, but not on purpose, stay known, also
// after a restart: a host that has lost one does not count as up to date. It is safe for concurrent use.
type services struct {
	waves *waves
	file  string // empty: nothing is kept
	log   *slog.Logger
	taken func() []string // returns the names of the mirrors in the configuration

	mu       sync.Mutex
	list     map[string]*service    // by the ID of the process
	kept     map[string]serviceInfo // by directory, as they are in the file
	unsaved  bool                   // writing kept has failed, and that is logged
	answered chan struct{}          // closed and replaced when one has answered
}

// serviceInfo is what is kept of a service.
type serviceInfo struct {
	Name     string   `json:"name,omitempty"` // that its user chose; status has the one that it is shown by
	Prefix   string   `json:"prefix"`
	Mode     string   `json:"mode"`
	Rollouts bool     `json:"rollouts,omitempty"`
	Include  []string `json:"include,omitempty"`
	Exclude  []string `json:"exclude,omitempty"`
	Uses     []string `json:"uses,omitempty"` // of a template

	Waves waveSettings `json:"waves,omitzero"`
}

// service is one of them, as its last report described it.
type service struct {
	serviceInfo
	status    *apiv1.Mirror
	triggers  []*apiv1.Trigger
	seen      time.Time                        // the last report
	gone      time.Time                        // since when it does not run; zero: it runs
	questions map[string]*apiv1.MirrorQuestion // by path; it has not got them yet
	answers   map[string]mirrorAnswer          // by path
	wake      chan struct{}                    // there are questions
	command   *pendingCommand                  // nil: nobody wants anything
	commands  uint64                           // how many there were
	gate      *waveGate                        // nil: its changes do not wait for other hosts
	waiting   []mirror.Planned                 // for them, or refused
	good      lastGood
	grounds   progress.Grounds // of the refusal
}

type mirrorAnswer struct {
	*apiv1.MirrorAnswer
	at time.Time
}

// newServices reads the file. After an error none are known. All count as gone until they report.
func newServices(waves *waves, file string, log *slog.Logger) (*services, error) {
	s := &services{waves: waves, file: file, log: log, taken: func() []string { return nil }, list: map[string]*service{}, answered: make(chan struct{})}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &s.kept)
	}
	if err != nil {
		s.kept = nil
	}
	for dir, known := range s.kept {
		s.list[dir] = &service{serviceInfo: known, status: &apiv1.Mirror{Dir: dir}, gate: waves.newGate(dir, known.Waves)}
		s.ended(dir)
	}
	return s, err
}

// save writes the file if something has changed, or if the last attempt failed.
func (s *services) save() {
	now := map[string]serviceInfo{}
	for _, one := range s.list {
		now[one.status.GetDir()] = one.serviceInfo
	}
	text, err := json.Marshal(now)
	if err != nil || s.file == "" || !s.unsaved && reflect.DeepEqual(now, s.kept) {
		return
	}
	err = atomicfile.Write(s.file, text, 0o600)
	if err != nil && !s.unsaved {
		s.log.Error("cannot record the services of this host: after a restart it may miss that one has stopped", "error", err)
	}
	s.kept, s.unsaved = now, err != nil
}

// ended notes that a process has ended. Its service may come back.
func (s *services) ended(id string) {
	one := s.list[id]
	if one == nil {
		return
	}
	dir := one.status.GetDir()
	one.gone, one.triggers = time.Now(), nil
	one.status = &apiv1.Mirror{
		Name: cmp.Or(one.status.GetName(), dir), Dir: dir, Prefix: one.Prefix, Mode: one.Mode, Rollouts: one.Rollouts, State: stateGone,
		LastError: "its service does not run: the files stay as they are",
	}
	for _, other := range s.list {
		if other.gone.IsZero() && other.status.GetDir() == dir {
			delete(s.list, id)
		}
	}
}

// forget removes what is known of a directory whose service does not run.
func (s *services) forget(dir string) {
	maps.DeleteFunc(s.list, func(_ string, one *service) bool { return !one.gone.IsZero() && one.status.GetDir() == dir })
	s.save()
}

// forgetOldest removes the service that has been gone for longest. It returns false if all run.
func (s *services) forgetOldest() bool {
	oldest, since := "", time.Now()
	for id, one := range s.list {
		if !one.gone.IsZero() && one.gone.Before(since) {
			oldest, since = id, one.gone
		}
	}
	delete(s.list, oldest)
	return oldest != ""
}

// report takes what a mirror says, and returns what to ask it.
func (s *services) report(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	m, hold := r.GetMirror(), time.Duration(r.GetHoldMs())*time.Millisecond
	prefix, err := record.CleanPrefix(m.GetPrefix())
	if err != nil || r.GetId() == "" || len(r.GetId()) > 64 || m.GetDir() == "" {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "want an ID, a prefix and a directory", Err: err}
	}
	if err := config.CheckWaves(r.GetWaves(), hold, 0); err != nil {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: err.Error()}
	}
	waiting, err := waitingOf(r.GetWaiting())
	if err != nil {
		return nil, err
	}
	refused, err := waitingOf(r.GetRefused())
	if err != nil {
		return nil, err
	}
	behind, err := waitingOf(r.GetBehind())
	if err != nil {
		return nil, err
	}
	m.Prefix = prefix
	if !serviceName.MatchString(m.GetName()) { // earlier releases ignored it
		m.Name = ""
	}
	one, err := s.take(r, waiting, refused, lastGood{behind, r.GetBehindKnown()})
	if one == nil {
		return &apiv1.ReportMirrorResponse{}, err
	}
	held := reportHeld
	turn, looked := s.decide(one, waiting)
	if turn.GetTake() {
		held = 0
	}
	select {
	case <-looked:
		turn, _ = s.decide(one, waiting)
	case <-one.wake:
	case <-time.After(held):
	case <-ctx.Done(): // the mirror has ended
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended(r.GetId())
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := &apiv1.ReportMirrorResponse{Questions: slices.Collect(maps.Values(one.questions)), Turn: turn, Revision: reportRevision}
	clear(one.questions)
	if one.command != nil && !one.command.sent {
		one.command.sent = true
		next.Command = one.command.command
	}
	return next, nil
}

// take notes what a mirror reports. It returns nil if that was its end.
func (s *services) take(r *apiv1.ReportMirrorRequest, waiting, refused []mirror.Planned, good lastGood) (*service, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := r.GetMirror()
	if r.GetEnded() {
		delete(s.list, r.GetId())
		s.forget(m.GetDir())
		return nil, nil //nolint:nilnil // there is nothing to ask
	}
	one := s.list[r.GetId()]
	if one == nil {
		if len(s.list) >= maxServices && !s.forgetOldest() {
			return nil, &api.Error{Code: api.CodePrecondition, Message: "too many mirrors report already"}
		}
		one = &service{questions: map[string]*apiv1.MirrorQuestion{}, answers: map[string]mirrorAnswer{}, wake: make(chan struct{}, 1)}
		s.list[r.GetId()] = one
	}
	settings := waveSettingsOf(r)
	if !reflect.DeepEqual(settings, one.Waves) {
		one.gate = s.waves.newGate(m.GetDir(), settings)
	}
	one.serviceInfo = serviceInfo{m.GetName(), m.GetPrefix(), m.GetMode(), m.GetRollouts(), r.GetInclude(), r.GetExclude(), r.GetUses(), settings}
	one.status, one.triggers, one.seen, one.gone, one.waiting = m, r.GetTriggers(), time.Now(), time.Time{}, slices.Concat(waiting, refused)
	one.good, one.grounds = good, groundsOf(r.GetGrounds())
	if one.gate != nil {
		m.WavesMs = one.gate.duration().Milliseconds()
		one.gate.note(m, one.triggers, refused)
	}
	s.forget(m.GetDir()) // it is back
	s.rename()
	maps.DeleteFunc(one.answers, func(_ string, a mirrorAnswer) bool { return one.seen.Sub(a.at) > reportKept })
	for _, a := range r.GetAnswers() {
		one.answers[a.GetPath()] = mirrorAnswer{a, one.seen}
	}
	if len(r.GetAnswers()) > 0 {
		close(s.answered)
		s.answered = make(chan struct{})
	}
	if o := one.command; r.GetResult() != nil && o != nil && o.command.GetId() == r.GetResult().GetId() { // else nobody waits for it any more
		one.command = nil
		o.done <- r.GetResult()
	}
	return one, nil
}

// waveSettingsOf returns the waves of a service; the zero value if it has none.
func waveSettingsOf(r *apiv1.ReportMirrorRequest) waveSettings {
	if len(r.GetWaves()) == 0 {
		return waveSettings{}
	}
	s := waveSettings{Steps: r.GetWaves(), Hold: time.Duration(r.GetHoldMs()) * time.Millisecond, Tests: r.GetTests(), ShareOutput: r.GetShareOutput()}
	if s.Tests == 0 { // an earlier release names only its triggers
		s.Tests = kindOf(r.GetMirror().GetMode())
		if len(r.GetTriggers()) > 0 {
			s.Tests |= testsCommand
		}
	}
	return s
}

// decide says whether the change that waits in a service may go live; nil if none does. See waveGate.decide for looked.
func (s *services) decide(one *service, waiting []mirror.Planned) (turn *apiv1.MirrorTurn, looked <-chan struct{}) {
	s.mu.Lock()
	gate := one.gate
	s.mu.Unlock()
	if gate == nil {
		return nil, nil
	}
	d, looked := gate.decide(waiting)
	if len(waiting) == 0 {
		return nil, nil
	}
	return &apiv1.MirrorTurn{Take: d.Take, Held: d.Held, Why: d.Why}, looked
}

func waitingOf(list []*apiv1.WaitingValue) (waiting []mirror.Planned, err error) {
	for _, w := range list {
		v, _, err := record.ParseVersion(w.GetVersion()) // of the delete, if it is empty
		had, _, err2 := record.ParseVersion(w.GetHad())
		if record.CheckPath(w.GetPath()) != nil || err != nil && w.GetVersion() != "" || err2 != nil && w.GetHad() != "" {
			return nil, &api.Error{Code: api.CodeBadRequest, Message: "a value that waits has no valid path or version"}
		}
		waiting = append(waiting, mirror.Planned{Path: w.GetPath(), Version: v, Had: had})
	}
	return waiting, nil
}

// find returns the service with a name or directory, or with a prefix if no other one has that, among those that run or those that do
// not. If there is none it returns all names.
func (s *services) find(name string, runs bool) (one *service, names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var same []*service
	for _, one := range s.list {
		if one.gone.IsZero() != runs {
			continue
		}
		if one.status.GetName() == name || one.status.GetDir() == name {
			return one, nil
		}
		if one.Prefix == name {
			same = append(same, one)
		}
		names = append(names, one.status.GetName())
	}
	if len(same) == 1 {
		return same[0], nil
	}
	slices.Sort(names)
	return nil, names
}

// confirmEnd has the agent forget a service that does not run.
func (s *services) confirmEnd(name string) bool {
	one, _ := s.find(name, false)
	if one == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(one.status.GetDir())
	return true
}

// addAlarms adds what is wrong with the services.
func (s *services) addAlarms(found, before alarmTexts, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rename()
	for id, one := range s.list {
		if one.gone.IsZero() && now.Sub(one.seen) > reportKept {
			s.ended(id)
			one.gone = one.seen // it hangs since then
		}
		name := one.status.GetName()
		if !one.gone.IsZero() && now.Sub(one.gone) > restartTime {
			found.add(alarmGone, name, one.status.GetLastError())
		}
		found.addState(name, mirror.State(one.status.GetState()), one.status.GetLastError(), one.status.GetCause(), before)
		if why := one.notRun(); why != "" {
			found.add(alarmServices, name, why)
		} else {
			found.add(alarmUnchecked, name, one.status.GetUnchecked())
		}
		found.updateHeld(name, one.status.GetNotes())
		for _, t := range one.triggers {
			if t.GetLastExit() != 0 {
				found.add(alarmTriggerFailed, name, fmt.Sprintf("run command: exit status %d", t.GetLastExit()))
			}
		}
	}
}

// status returns that of all services, in the order of their directories.
func (s *services) status() (list []*apiv1.Mirror, triggers []*apiv1.Trigger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rename()
	all := slices.SortedFunc(maps.Values(s.list), func(a, b *service) int { return cmp.Compare(a.status.GetDir(), b.status.GetDir()) })
	for _, one := range all {
		status := proto.CloneOf(one.status)
		status.Service = ""
		if status.GetName() != status.GetDir() {
			status.Service = status.GetName()
		}
		list, triggers = append(list, status), append(triggers, one.triggers...)
	}
	return list, triggers
}

// shown returns the prefixes and paths whose values the files of all services show, also of those that do not run.
func (s *services) shown() (prefixes []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		if one.Mode == api.ModeTemplate {
			prefixes = append(prefixes, one.Uses...)
		} else {
			prefixes = append(prefixes, one.Prefix)
		}
	}
	return prefixes
}

// notRun says why this host does not run all services of its groups, if this is the mirror that makes them. It reports that as a check
// that could not see the files: the consequences for waves and --wait are the same.
func (one *service) notRun() string {
	if one.Prefix != api.ServicesPrefix {
		return ""
	}
	return one.status.GetUnchecked()
}

// takes reports whether the files of the service show a path.
func (one *service) takes(path string) bool {
	if one.Mode == api.ModeTemplate {
		return slices.ContainsFunc(one.Uses, func(used string) bool { return record.Covers(used, path) })
	}
	f, err := mirror.NewFilter(one.Include, one.Exclude, one.Prefix, one.status.GetDir())
	return record.Covers(one.Prefix, path) && (err != nil || f.Takes(record.Relative(one.Prefix, path)))
}

// mayShow reports whether the service has to be asked about a path. A template in the store may lie outside its prefix.
func (one *service) mayShow(path string) bool {
	return record.Covers(one.Prefix, path) || below(one.Uses, path)
}

// witnesses returns the services with waves, by their last answers about some versions.
func (s *services) witnesses(of []progress.PathVersion) (all []witness) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		if one.gate == nil {
			continue
		}
		w := witness{gate: one.gate, status: one.status, triggers: one.triggers, good: one.good, grounds: one.grounds}
		for _, p := range of {
			f, a := fileState{Progress: mirror.Progress{Missing: true}, mirrored: one.takes(p.Path)}, one.answers[p.Path]
			if one.gone.IsZero() && a.GetVersion() == p.Version.String() {
				f = fileState{one.progressOf(a.MirrorAnswer), a.GetTriggerFault(), !a.GetLeftOut()}
			}
			w.files = append(w.files, f)
		}
		all = append(all, w)
	}
	return all
}

// ask has the mirrors say how far they are with versions of paths, and returns when they have. A mirror that is slower has
// answered when it is asked again.
func (s *services) ask(list []progress.PathVersion, awaited bool) {
	since, asked := time.Now(), false
	s.mu.Lock()
	for _, one := range s.list {
		for _, p := range list {
			if one.gone.IsZero() && one.mayShow(p.Path) && len(one.questions) < maxQuestions {
				one.questions[p.Path] = &apiv1.MirrorQuestion{Path: p.Path, Version: p.Version.String(), Awaited: awaited}
				asked = true
				pause.Wake(one.wake)
			}
		}
	}
	s.mu.Unlock()
	late := time.After(answerWait)
	for asked {
		s.mu.Lock()
		next, answered := s.answered, s.allAnswered(list, since)
		s.mu.Unlock()
		if answered {
			return
		}
		select {
		case <-next:
		case <-late:
			return
		}
	}
}

// allAnswered reports whether all mirrors have answered since then.
func (s *services) allAnswered(list []progress.PathVersion, since time.Time) bool {
	for _, one := range s.list {
		for _, p := range list {
			if one.gone.IsZero() && one.mayShow(p.Path) && one.answers[p.Path].at.Before(since) {
				return false
			}
		}
	}
	return true
}

// progress returns how far the last one of the mirrors is, by their last answers.
func (s *services) progress(q question) (all fleet.MirrorProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		a, name, at := one.answers[q.Path], one.status.GetName(), fleet.MirrorProgress{Mirrored: true}
		holds := one.mayShow(q.Path) && !a.GetLeftOut()
		if !one.gone.IsZero() {
			holds = one.takes(q.Path)
			at.Fault = "mirror " + name + ": " + one.status.GetLastError()
		} else if a.MirrorAnswer != nil && a.GetVersion() == q.Version.String() {
			p, failed := one.progressOf(a.MirrorAnswer), a.GetTriggerFault()
			if why := one.notRun(); why != "" {
				p.Unchecked, failed = false, cmp.Or(failed, why)
			}
			at = withDetail(stageOf(name, p, failed, q), scopeOf(one.Mode, one.Prefix))
		}
		if holds && (!q.rollouts || one.Rollouts) {
			all = slowest(all, at)
		}
	}
	return all
}

func (one *service) progressOf(a *apiv1.MirrorAnswer) mirror.Progress {
	version := func(text string) record.Version {
		v, _, _ := record.ParseVersion(text) // empty is none
		return v
	}
	return mirror.Progress{
		Version: version(a.GetFileVersion()), Missing: a.GetMissing(), Trial: a.GetTrial(), Due: a.GetDue(), Fault: a.GetFault(), FaultOf: version(a.GetFaultVersion()),
		Unchecked: one.status.GetUnchecked() != "",
	}
}

// pendingCommand is a command on its way to a process.
type pendingCommand struct {
	command *apiv1.MirrorCommand
	sent    bool
	done    chan *apiv1.MirrorResult
}

// runningService is a service that runs and takes commands.
type runningService struct {
	of *services
	*service
}

func (r runningService) waiting() []mirror.Planned {
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	return r.service.waiting
}

func (r runningService) waveGate() *waveGate {
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	return r.gate
}

// do passes a command on with the answer to the mirror's report, and waits for the result in its next one.
func (r runningService) do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	o := &pendingCommand{command: c, done: make(chan *apiv1.MirrorResult, 1)}
	r.of.mu.Lock()
	busy := r.command != nil
	if !busy {
		r.commands++
		c.Id, r.command = r.commands, o
	}
	r.of.mu.Unlock()
	if busy {
		return nil, &api.Error{Code: api.CodeBusy, Message: "the mirror has another command to finish", Hint: "try again"}
	}
	pause.Wake(r.wake)
	defer func() {
		r.of.mu.Lock()
		defer r.of.mu.Unlock()
		if r.command == o { // nobody waits for it any more
			r.command = nil
		}
	}()
	select {
	case result := <-o.done:
		if e := result.GetError(); e != nil {
			return nil, &api.Error{Code: api.Code(e.GetCode()), Message: e.GetMessage(), Hint: e.GetHint()}
		}
		return result, nil
	case <-time.After(commandWait):
		return nil, &api.Error{Code: api.CodeTimeout, Message: "the mirror has not answered in time", Hint: "its log shows what it is doing"}
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
