package mirrorset

import (
	"cmp"
	"log/slog"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/statefile"
	"syncagent/sync/mirror"
)

const (
	reportKept  = 15 * time.Second     // how long a process counts that sends neither a report nor a sign of life
	removedKept = 2 * state.ReportHeld // the same after markRemoved
	maxServices = 200
)

// services are the mirrors and templates of this host that run in processes of their own, as `syncagent mirror`. They report to the
// agent, which asks them how far they are with paths that somebody waits for. Those that ended, but not on purpose, stay known, also
// after a restart: a host that has lost one does not count as up to date. It is safe for concurrent use.
type services struct {
	waves *gates.Host
	file  statefile.File[map[string]serviceInfo] // mu guards it
	log   *slog.Logger
	taken func() []string // returns the names of the mirrors in the configuration

	hostNames func() []string                        // see Set.hostNames
	seen      func(key string, status *apiv1.Mirror) // is called for each report, with mu locked

	changed pause.Signal // is notified when a service has come, gone or got other settings; may be nil

	isDenied func(prefix string) bool // reports whether the policy keeps some of a prefix from this host

	mu       sync.Mutex
	list     map[string]*service    // by the ID of the process
	kept     map[string]serviceInfo // as they are in the file
	hostName string                 // see noteName
	hasEnds  bool                   // services have ended since the last save
	looked   time.Time              // the last call of endSilent
	answered chan struct{}          // closed and replaced when one has answered
	held     heldFiles
	runs     int64 // of the triggers of all services, since the agent first heard of each
}

// serviceInfo is what is kept of a service.
type serviceInfo struct {
	identity
	Prefix   string   `json:"prefix"`
	Mode     string   `json:"mode"`
	Rollouts bool     `json:"rollouts,omitempty"`
	Include  []string `json:"include,omitempty"`
	Exclude  []string `json:"exclude,omitempty"`
	Uses     []string `json:"uses,omitempty"` // of a template

	Waves  state.WaveSettings `json:"waves,omitzero"`
	Memory string             `json:"memory,omitempty"` // the name of its gate in the memory of the waves; empty: its directory
	Lock   string             `json:"lock,omitempty"`   // the prefix of its restart lock

	End state.StopPoint `json:"end,omitzero"` // zero: it runs
}

// service is one of them, as its last report described it.
type service struct {
	serviceInfo
	last       state.Full  // as it has reported it; once it is gone, only a status that says so
	gone       time.Time   // since when it does not run; zero: it runs
	gate       *gates.Gate // nil: its changes do not wait for other hosts
	removed    bool        // its end is no fault; set by markRemoved until its next report
	returns    bool        // it has ended with its host, or has not reported since the agent's start; see mayStillReport
	filesSeen  bool        // the agent has found its directory while it ran; see lookForFiles
	dueBack    time.Time   // until when it is expected back after a trial has stopped it; zero: no trial has named it
	runs       int64       // of its triggers, as far as they are in services.runs
	slot       *commandSlot
	copiesSlot *commandSlot                     // an erasure asks every second, and must not make the commands of operators fail as busy
	shownAs    string                           // see rename
	identified time.Time                        // when it first reported its identity
	seen       time.Time                        // the last report or sign of life
	rests      bool                             // it sends signs of life in place of reports; see services_rest.go
	questions  map[string]*apiv1.MirrorQuestion // by path; it has not got them yet
	answers    map[string]mirrorAnswer          // by path
	wake       chan struct{}                    // there are questions, or a command
}

// newServices reads the file, and that of the held files beside it. After an error none are known. All count as gone until they report.
func newServices(waves *gates.Host, file string, log *slog.Logger) (*services, error) {
	s := &services{waves: waves, log: log, taken: func() []string { return nil }, list: map[string]*service{}, answered: make(chan struct{})}
	s.hostNames = func() []string { return nil }
	s.seen = func(string, *apiv1.Mirror) {}
	s.isDenied = func(prefix string) bool { return !waves.Store.Policy().MayReadPath(waves.Store.Self(), prefix) }
	s.held = heldFiles{log: log}
	if file != "" {
		s.held = openHeldFiles(filepath.Join(filepath.Dir(file), config.HeldName), log)
	}
	s.file = statefile.At[map[string]serviceInfo](file)
	kept, err := s.file.Load()
	if err == nil {
		s.kept = kept
	}
	for key, known := range s.kept {
		known.Dir = cmp.Or(known.Dir, key) // earlier releases have only the key
		s.list[key] = &service{serviceInfo: known, gate: waves.NewGate(known.memoryName(), known.Waves), returns: true}
		s.ended(key)
	}
	s.rename()
	return s, err
}

// save follows a change of the list. It writes the file if that differs, or if the last attempt failed. Its cost grows with the list.
func (s *services) save() {
	s.hasEnds = false
	s.rename()
	now := map[string]serviceInfo{}
	twins := map[string]int{}
	for _, one := range s.list {
		twins[one.Dir]++
	}
	for _, one := range s.list {
		if one.removed {
			continue
		}
		key := one.Dir
		if twins[key] > 1 {
			key += " " + one.Journal + " " + one.Volume
		}
		now[key] = one.serviceInfo
	}
	if !s.file.Unsaved() && reflect.DeepEqual(now, s.kept) {
		return
	}
	s.file.SaveOrLog(now, s.log.Error, "cannot record the services of this host: after a restart it may miss that one has stopped")
	s.kept = now
	s.changed.Notify()
}

// serviceStopped is the error of a service that has ended.
var serviceStopped = holdup.Reason{Kind: holdup.ServiceStopped}

// ended notes that a process has ended. Its service may come back.
func (s *services) ended(id string) {
	s.hasEnds = true
	one := s.list[id]
	if one == nil || one.removed {
		delete(s.list, id)
		return
	}
	if one.End.Time.IsZero() {
		one.End = one.endAt(time.Now())
	}
	one.gone = time.Now()
	one.last = state.Full{Status: &apiv1.Mirror{
		Dir: one.Dir, Prefix: one.Prefix, Mode: one.Mode, Rollouts: one.Rollouts, State: state.Gone, Verdict: &apiv1.Verdict{}, RestartLock: one.Lock,
		LastError: serviceStopped.String(), Reason: reasons.Message(serviceStopped),
	}}
	for _, other := range s.list {
		if other.gone.IsZero() && other.replaces(one) {
			delete(s.list, id)
		}
	}
}

// endAt judges by the last report. That may be a second old, so work in progress does not count against the service.
func (one *service) endAt(now time.Time) state.StopPoint {
	if one.last.Status == nil { // it ran when the agent stopped
		return state.StopPoint{Time: now}
	}
	followed := one.last.Word() == mirror.StateOK || one.last.Word() == mirror.StateSyncing
	return state.StopPoint{Time: now, FilesBehind: !followed || one.last.Status.GetWaits() != "", Refused: one.last.FailsInPlace()}
}

// endSilent ends the processes that have not reported for too long, and saves all ends.
func (s *services) endSilent(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	hostWasFrozen := !s.looked.IsZero() && now.Sub(s.looked) > 2*alarmInterval
	s.looked = now
	for id, one := range s.list {
		if one.rests && hostWasFrozen { // its next sign may be only five seconds late, so it gets until the next look
			continue
		}
		kept := reportKept
		if one.removed && !one.reportsHeld() { // that process is meant to run, and may be as slow as any other
			kept = removedKept
		}
		if one.gone.IsZero() && now.Sub(one.seen) > kept {
			s.ended(id)
			one.gone = one.seen // it hangs since then
			one.End.Time = one.seen
			one.rests = false
		}
	}
	if s.hasEnds || s.file.Unsaved() {
		s.save()
	}
}

// markRemoved notes that the unit of a directory was removed. Its process still counts as running if it ended between two reports. It
// cannot be dropped at once, because a container may run a mirror with the same directory, and waits must not skip that one. So each
// such process is forgotten unless it reports again. The caller holds mu.
func (s *services) markRemoved(dir string) {
	for _, one := range s.list {
		if one.Dir == dir {
			one.removed = true
			if one.rests { // removedKept is too short for its signs
				one.seen = time.Now()
				pause.Wake(one.wake)
			}
		}
	}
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

// find returns the service with a name or directory, among those that run or those that do not. A prefix or a shared directory will do if
// no other one has it. If there is none it returns all names. The caller holds mu.
func (s *services) find(name string, runs bool) (one *service, names []string) {
	var same []*service
	for _, one := range s.list {
		if one.gone.IsZero() != runs {
			continue
		}
		if one.shownAs == name || one.Dir == name {
			return one, nil
		}
		if one.Prefix == name || one.isSingleIn(name) {
			same = append(same, one)
		}
		names = append(names, one.shownAs)
	}
	if len(same) == 1 {
		return same[0], nil
	}
	slices.Sort(names)
	return nil, names
}

// isSingleIn reports whether the service mirrors one value into a directory that it shares.
func (s *serviceInfo) isSingleIn(dir string) bool {
	return filepath.Dir(s.Dir) == dir && slices.Equal(s.Include, []string{"/" + mirror.Escape(filepath.Base(s.Dir))})
}

// confirmEnd has the agent forget a service that does not run, and others with that directory that do not.
func (s *services) confirmEnd(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one, _ := s.find(name, false)
	if one == nil {
		return false
	}
	maps.DeleteFunc(s.list, func(_ string, other *service) bool { return !other.gone.IsZero() && other.Dir == one.Dir })
	s.save()
	return true
}
