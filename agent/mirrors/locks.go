package mirrors

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore/record"
	"syncagent/internal/alarmcode"
	"syncagent/internal/pause"
	"syncagent/internal/restartlock"
)

// The agent takes a restart lock for its host, and lends it to its users: mirrors, services, and the trial of the services file. While
// one of them has it, the others get it at once. The host gives it back when all are done. A user that has the lock is in a file before
// it is told so, and stays there until it says that it is done, or until the host no longer has its mirror.

const (
	maxLocks     = maxServices
	maxLockUsers = 2 * maxServices // of one lock
	wishKept     = 5 * time.Second // how long a wish counts that is not repeated, and a user whose mirror is not known
	// lockRest is how long a host does not ask after it has given the lock back, so that those that waited come first.
	lockRest = time.Second
)

// locks has all restart locks of a host. It is safe for concurrent use.
type locks struct {
	o       Options
	network *waveNetwork
	file    string
	look    pause.Signal // the mirrors of the host may have changed

	// writing is held for each write of the store, so that none follows the deletes of leave. It is taken before mu.
	writing sync.Mutex

	mu       sync.Mutex
	byPrefix map[string]*hostLock
	leaving  int           // calls of leave that have not been taken back
	unsaved  bool          // the file is out of date
	changed  chan struct{} // closed and replaced when a user may get another answer
}

// hostLock is one lock, as far as this host is concerned. The mutex of locks guards all but the constants.
type hostLock struct {
	prefix string
	wake   pause.Signal // of its rounds

	users    []*lockUse
	mirrored bool      // a mirror of this host has the setting
	runs     bool      // its rounds have been started
	held     bool      // the host has the lock
	gaveBack time.Time // when it last did
	watched  time.Time // when a change last waited for its waves

	// The rounds set these.
	known   bool               // one has ended since the agent has caught up
	denied  bool               // the policy does not let this host take part
	version record.Version     // of the value of this host, when that was last what it should be
	since   time.Time          // of that version
	others  []record.PublicKey // that have registered
	why     string             // the host does not have the lock, although it wants it
	stuck   bool               // with why: another host blocks the lock, and does not just ask at the same time
	blocked string             // why it would not get it, while it does not want it
}

// lockUse is a user of a lock. The exported fields are in the file.
type lockUse struct {
	Dir     string `json:"dir"`
	Journal string `json:"journal,omitempty"` // tells mirrors apart whose directories have the same name; empty: any
	Trial   bool   `json:"trial,omitempty"`

	Holds  bool `json:"holds,omitempty"`
	Forced bool `json:"forced,omitempty"` // its commands may have run without the lock; never with Holds
	Skips  bool `json:"skips,omitempty"`  // with Trial: all users of the host may do so until it is done
	// Grant is LockAnswer.grant. It is empty until the first grant, and again after the host has lost the lock.
	Grant string `json:"grant,omitempty"`

	wants, fails bool
	seen         time.Time
}

func (u *lockUse) is(dir, journal string) bool {
	return u.Dir == dir && (u.Journal == journal || u.Journal == "" || journal == "")
}

func (u *lockUse) mayBeDown() bool { return u.Holds || u.Forced }
func (u *lockUse) waits() bool     { return u.wants && time.Since(u.seen) < wishKept }

func (l *hostLock) anyUser(is func(*lockUse) bool) bool { return slices.ContainsFunc(l.users, is) }

func newLocks(network *waveNetwork) *locks {
	return &locks{o: network.Options, network: network, look: pause.NewSignal(), byPrefix: map[string]*hostLock{}, changed: make(chan struct{})}
}

// open reads the file, before anything else is called. If that fails, the host takes its locks again before any command.
func (all *locks) open(file string) {
	all.file = file
	var saved map[string][]lockUse
	if err := readJSON(file, &saved); err != nil {
		all.o.Log.Error("it is not known any more which restart locks this host holds", "file", file, "error", err)
	}
	for prefix, users := range saved {
		l := all.named(prefix)
		l.mirrored = true // until the first look
		for _, u := range users {
			u.seen = time.Now()
			l.users, l.held = append(l.users, &u), l.held || u.Holds
		}
	}
	all.unsaved = false
}

// named returns a lock, which may be new. It needs mu, as do save and notify.
func (all *locks) named(prefix string) *hostLock {
	if all.byPrefix[prefix] == nil {
		all.byPrefix[prefix] = &hostLock{prefix: prefix, wake: pause.NewSignal()}
		all.unsaved = true
		all.look.Notify()
	}
	return all.byPrefix[prefix]
}

// save writes the file if it is out of date.
func (all *locks) save() error {
	if !all.unsaved {
		return nil
	}
	saved := map[string][]lockUse{}
	for prefix, l := range all.byPrefix {
		saved[prefix] = []lockUse{}
		for _, u := range l.users {
			if u.mayBeDown() {
				saved[prefix] = append(saved[prefix], *u)
			}
		}
	}
	err := writeJSON(all.file, saved)
	all.unsaved = err != nil
	return err
}

func (all *locks) notify() {
	close(all.changed)
	all.changed = make(chan struct{})
}

// serve answers a user. It waits a second for a lock that is wanted.
func (all *locks) serve(ctx context.Context, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
	prefix, err := record.CleanPrefix(r.GetPrefix())
	ofAll := r.GetPrefix() == "" && r.GetNeed() == apiv1.LockRequest_NEED_DONE
	if err != nil || r.GetDir() == "" || (prefix == "/" && !ofAll) || record.Reserved(prefix) {
		return nil, kv.BadRequest("lock: want a prefix and a directory")
	}
	if r.GetNeed() == apiv1.LockRequest_NEED_DONE {
		all.done(prefix, r)
		return &apiv1.LockAnswer{}, nil
	}
	for late := time.After(reportHeld); ; {
		answer, changed, err := all.answer(prefix, r)
		if err != nil || answer.GetGranted() || r.GetNeed() != apiv1.LockRequest_NEED_WANT {
			return answer, err
		}
		select {
		case <-changed:
		case <-late:
			return answer, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// done ends the use of the locks at or, for "/", below a prefix.
func (all *locks) done(prefix string, r *apiv1.LockRequest) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, l := range all.byPrefix {
		if l.prefix == prefix || prefix == "/" {
			all.drop(l, func(u *lockUse) bool { return u.Trial == r.GetTrial() && u.is(r.GetDir(), r.GetJournal()) })
		}
	}
	_ = all.save() // a user that stays in the file says the same after a restart
}

// drop forgets users, and gives the lock back with the last one that has it. It needs mu.
func (all *locks) drop(l *hostLock, leaves func(*lockUse) bool) {
	if !l.anyUser(leaves) {
		return
	}
	all.unsaved = all.unsaved || l.anyUser(func(u *lockUse) bool { return leaves(u) && u.mayBeDown() })
	l.users = slices.DeleteFunc(l.users, leaves)
	if l.held && !l.anyUser(func(u *lockUse) bool { return u.Holds }) {
		l.held, l.gaveBack = false, time.Now()
	}
	l.wake.Notify()
}

// answer notes what a user needs, and grants it the lock if the host has that.
func (all *locks) answer(prefix string, r *apiv1.LockRequest) (_ *apiv1.LockAnswer, changed <-chan struct{}, _ error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	l, u, err := all.userOf(prefix, r)
	if err != nil {
		return nil, nil, err
	}
	before := *u
	u.wants = r.GetNeed() == apiv1.LockRequest_NEED_WANT
	skips := r.GetNeed() == apiv1.LockRequest_NEED_SKIP
	u.Skips = u.Skips || (skips && u.Trial)
	hasLock := l.held && l.known && !l.denied && all.leaving == 0
	hasSkip := l.anyUser(func(u *lockUse) bool { return u.Skips })
	switch {
	case hasLock && (u.wants || skips || u.Forced):
		u.Holds, u.Forced = true, false
	case skips, hasSkip && u.wants:
		u.Forced = !u.Holds
	}
	granted := (hasLock && u.Holds) || (hasSkip && u.mayBeDown())
	if granted && u.Grant == "" {
		u.Grant = rand.Text()
	}
	if *u != before {
		all.unsaved = all.unsaved || u.Holds != before.Holds || u.Forced != before.Forced || u.Skips != before.Skips || u.Grant != before.Grant
		l.wake.Notify()
	}
	u.fails, u.seen = r.GetFails(), time.Now()
	answer := &apiv1.LockAnswer{Granted: granted, Grant: u.Grant, Blocked: !granted && l.stuck}
	if !granted {
		answer.Why = l.why
	}
	if err := all.save(); err != nil && !before.mayBeDown() { // a crash would give the lock back
		u.Holds, u.Forced = false, false
		answer = &apiv1.LockAnswer{Why: restartlock.Hindered(prefix, "it cannot record the lock", err.Error())}
	}
	return answer, all.changed, nil
}

// userOf returns the user that sends a request, which may be new. It needs mu.
func (all *locks) userOf(prefix string, r *apiv1.LockRequest) (*hostLock, *lockUse, error) {
	tooMany := &api.Error{Code: api.CodePrecondition, Message: "too many restart locks, or too many users of one"}
	if all.byPrefix[prefix] == nil && len(all.byPrefix) >= maxLocks {
		return nil, nil, tooMany
	}
	l := all.named(prefix)
	for _, u := range l.users {
		if u.Trial == r.GetTrial() && u.is(r.GetDir(), r.GetJournal()) {
			u.Journal = max(u.Journal, r.GetJournal()) // one of them is empty, or both are the same
			return l, u, nil
		}
	}
	if len(l.users) >= maxLockUsers {
		return nil, nil, tooMany
	}
	u := &lockUse{Dir: r.GetDir(), Journal: r.GetJournal(), Trial: r.GetTrial()}
	l.users = append(l.users, u)
	return l, u, nil
}

// run keeps the locks of the host equal to those of its mirrors, and runs their rounds, until ctx ends.
func (all *locks) run(ctx context.Context, mirrors func() []lockedMirror) {
	var rounds sync.WaitGroup
	defer rounds.Wait()
	for more := true; more; more = all.look.WaitOr(ctx, pause.Beat(alarmInterval)) {
		for _, l := range all.follow(mirrors()) {
			rounds.Go(func() { (&lockRounds{all: all, l: l}).run(ctx) })
		}
		all.o.Alarms.Replace(alarmcode.LockDenied, all.denials())
	}
}

// lockedMirror is a mirror of the host, whether or not it runs.
type lockedMirror struct {
	dir, journal string
	lock         string // empty: none
}

// follow takes in the mirrors of the host, and returns the locks whose rounds have to be started.
func (all *locks) follow(mirrors []lockedMirror) (added []*hostLock) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, m := range mirrors {
		if m.lock != "" {
			all.named(m.lock)
		}
	}
	for _, l := range all.byPrefix {
		mirrored := slices.ContainsFunc(mirrors, func(m lockedMirror) bool { return m.lock == l.prefix })
		if mirrored != l.mirrored {
			l.mirrored = mirrored
			l.wake.Notify()
		}
		onTrial := l.anyUser(func(u *lockUse) bool { return u.Trial && u.mayBeDown() })
		for _, u := range l.users {
			if onTrial && !u.Trial && u.mayBeDown() { // its service may be about to start again
				u.seen = time.Now()
			}
		}
		all.drop(l, func(u *lockUse) bool {
			known := slices.ContainsFunc(mirrors, func(m lockedMirror) bool { return u.is(m.dir, m.journal) && (u.Trial || m.lock == l.prefix) })
			return !(known && u.mayBeDown()) && time.Since(u.seen) > wishKept
		})
		if !l.runs {
			l.runs, added = true, append(added, l)
		}
	}
	_ = all.save() // the next grant reports the error
	return added
}

// denials returns the messages of the alarm about missing rights, by prefix.
func (all *locks) denials() map[string]string {
	all.mu.Lock()
	defer all.mu.Unlock()
	messages := map[string]string{}
	for prefix, l := range all.byPrefix {
		if l.denied && (l.mirrored || len(l.users) > 0) {
			messages[prefix] = l.why
		}
	}
	return messages
}

// holdsAndFails reports whether this host blocks the lock of a mirror until a repair comes.
func (all *locks) holdsAndFails(of lockState) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for prefix, l := range all.byPrefix {
		if (of.anyLock || prefix == of.prefix) && l.anyUser(func(u *lockUse) bool { return u.mayBeDown() && u.fails }) {
			return true
		}
	}
	return false
}

// othersOf returns the other hosts that have registered for a lock. Nobody may change the list.
func (all *locks) othersOf(prefix string) []record.PublicKey {
	all.mu.Lock()
	defer all.mu.Unlock()
	if l := all.byPrefix[prefix]; l != nil {
		return l.others
	}
	return nil
}

// watch notes that a change waits for its waves, which may wait for the lock on another host.
func (all *locks) watch(prefix string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if l := all.byPrefix[prefix]; l != nil {
		l.watched = time.Now()
	}
}

// addNote adds note to a status, if there is one.
func (all *locks) addNote(m *apiv1.Mirror) {
	if note := all.note(m); note != "" {
		m.Notes = append(slices.Clip(m.GetNotes()), note)
	}
}

// note says that a mirror keeps other hosts from its lock, or that another host blocks it; empty: neither.
func (all *locks) note(m *apiv1.Mirror) string {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, prefix := range slices.Sorted(maps.Keys(all.byPrefix)) {
		l := all.byPrefix[prefix]
		i := slices.IndexFunc(l.users, func(u *lockUse) bool { return u.Dir == m.GetDir() && u.mayBeDown() })
		if i < 0 && l.blocked != "" && m.GetRestartLock() == prefix && m.GetLockWait() == "" {
			return l.blocked
		}
		if i < 0 {
			continue
		}
		const until = ": no other host restarts until its commands and its probe have succeeded"
		if l.users[i].Forced {
			return "it has run without the restart lock " + prefix + until
		}
		return "this host has held the restart lock " + prefix + " since " + l.since.UTC().Format(time.RFC3339) + until
	}
	return ""
}

// lockedMirrors returns all mirrors of the host. It is cheap, since it is called every second, also on hosts without a lock.
func (s *Set) lockedMirrors() (all []lockedMirror) {
	for _, one := range s.current().list {
		if one.ownLock != nil {
			all = append(all, lockedMirror{one.Status().Dir, one.Identity().Journal, one.ownLock.prefix})
		}
	}
	s.services.mu.Lock()
	defer s.services.mu.Unlock()
	for _, one := range s.services.list {
		if !one.removed {
			all = append(all, lockedMirror{one.Dir, one.Journal, one.Lock})
		}
	}
	return all
}

// leaveLocks takes this host out of all restart locks, until stay is called or the agent restarts.
func (s *Set) leaveLocks(ctx context.Context) (stay func(), err error) {
	all := s.waves.locks
	count := func(n int) (prefixes []string) {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.leaving += n
		return slices.Collect(maps.Keys(all.byPrefix))
	}
	stay = func() { count(-1) }
	all.writing.Lock()
	defer all.writing.Unlock()
	for _, prefix := range count(1) {
		if _, err := all.deleteValues(ctx, prefix); err != nil {
			return stay, err
		}
	}
	return stay, nil
}
