package registration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
)

const (
	// lookInterval is how soon a new address is noticed, or a fact that somebody has overwritten. With its probe, a heartbeat has five
	// seconds to follow.
	lookInterval = 2 * time.Second
	// idleInterval replaces it on a host without registrations, which may still have a value to delete.
	idleInterval = 10 * time.Second
)

// Options are what a Registry is given.
type Options struct {
	Store *crdtstore.Store
	Self  record.PublicKey
	Dir   string        // for its state
	Alarm func([]Alarm) // gets all that is wrong at present
	Log   *slog.Logger

	Peers      func() []Peer
	JudgeClock func(now time.Time) // makes the store refuse writes if the peers show that the clock is wrong
}

// Registry writes the registrations of a host. It is safe for concurrent use. Only methods that take a context may wait for the store.
type Registry struct {
	o       Options
	started time.Time
	changed pause.Signal

	configured  atomic.Pointer[[]spec.Registration]
	status      atomic.Pointer[[]*apiv1.Registration]
	everWritten atomic.Pointer[map[string]bool]

	mu       sync.Mutex
	state    *state
	declared *acl.Policy    // that of the last Declare, or else the first one since the start
	settled  []value        // as of the last look
	beats    map[entry]beat // the last one of each heartbeat
	woken    chan struct{}  // see wakeProbers
	stopping bool           // the host shuts down, so heartbeats are withdrawn
	left     bool           // the host leaves the network, so all are
}

// New returns a Registry with the entries of a configuration.
func New(configured []spec.Registration, o Options) *Registry {
	s, err := openState(filepath.Join(o.Dir, "registrations.json"))
	if err != nil {
		o.Log.Warn("the record of the registrations is lost: pauses end, and values of removed entries stay", "error", err)
	}
	r := &Registry{
		o: o, started: time.Now(), changed: pause.NewSignal(),
		state: s, declared: o.Store.Policy(), beats: map[entry]beat{}, woken: make(chan struct{}),
	}
	r.configured.Store(&configured)
	r.status.Store(new([]*apiv1.Registration))
	r.everWritten.Store(new(s.everWritten()))
	return r
}

// Configure replaces the entries of the configuration.
func (r *Registry) Configure(entries []spec.Registration) {
	r.configured.Store(&entries)
	r.changed.Notify()
}

// PolicyChanged makes the Registry look at once, since the host may have a new name.
func (r *Registry) PolicyChanged() { r.changed.Notify() }

// Run keeps the values, and probes the entries of the configuration, until ctx ends. It deletes nothing then: the agent may only restart.
func (r *Registry) Run(ctx context.Context) error {
	probers := Probers{
		Beat: func(ctx context.Context, name, failure string) bool { return r.Beat(ctx, name, failure, false) },
		AwaitResume: func(ctx context.Context, name string, limit time.Duration) bool {
			return r.AwaitResume(ctx, name, limit, false)
		},
		Log: r.o.Log,
	}
	defer probers.Stop()
	for {
		configured := *r.configured.Load() // first, so that no probe is newer than the look
		r.mu.Lock()
		_ = r.settle(ctx) // the alarms have it
		interval := lookInterval
		if len(r.settled) == 0 {
			interval = idleInterval
		}
		r.mu.Unlock()
		probers.Set(ctx, configured)
		select {
		case <-ctx.Done():
			return nil
		case <-r.changed:
		case <-pause.Beat(interval):
		}
	}
}

// Status describes the registrations as of the last look.
func (r *Registry) Status() []*apiv1.Registration { return *r.status.Load() }

// EverWritten returns whether this host has written each entry from the services file since it got it, by name.
func (r *Registry) EverWritten() map[string]bool { return *r.everWritten.Load() }

// Declare replaces the entries from the services file. With dryRun it only says what would keep each of them from being written.
func (r *Registry) Declare(ctx context.Context, messages []*apiv1.RegistrationEntry, dryRun bool) ([]*apiv1.Registration, error) {
	entries := entriesOf(messages)
	if len(entries) > spec.MaxRegistrations {
		return nil, api.Errorf(api.CodeTooLarge, "%d registrations, the limit is %d", len(entries), spec.MaxRegistrations)
	}
	for _, e := range entries {
		if err := e.check(); err != nil {
			return nil, api.Errorf(api.CodeBadRequest, "%w", err)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if dryRun {
		var all []*apiv1.Registration
		for _, v := range r.values(entries) {
			if v.ofGroups && !errors.Is(v.err, errClash) { // as for services, a clash on one host stops no file
				all = append(all, v.message())
			}
		}
		return all, nil
	}
	r.declared = r.o.Store.Policy()
	if !slices.Equal(entries, r.state.OfGroups) {
		r.state.declare(entries)
		_ = r.settle(ctx)  // the alarms have it
		r.changed.Notify() // for the interval of Run
	}
	return nil, r.state.save()
}

// Pause deletes the values of the named entries, and keeps them away until Resume. No name means all.
func (r *Registry) Pause(ctx context.Context, names []string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	chosen, err := r.choose(names)
	if err != nil {
		return err
	}
	r.state.Paused = append(r.state.Paused, chosen...)
	return r.settle(ctx)
}

// Resume ends the pause of the named entries. A fact is written at once. A heartbeat is probed at once, and written if that passes.
func (r *Registry) Resume(ctx context.Context, names []string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	chosen, err := r.choose(names)
	if err != nil {
		return err
	}
	r.stopping = false
	r.state.Paused = slices.DeleteFunc(r.state.Paused, func(e entry) bool { return slices.ContainsFunc(chosen, e.continues) })
	for _, v := range r.settled {
		if v.withdrawn && v.TTL > 0 && !r.state.isPaused(v.entry) {
			r.beats[v.entry] = beat{at: time.Now(), due: true}
		}
	}
	r.wakeProbers()
	return r.settle(ctx)
}

// Shutdown deletes the heartbeats, and keeps them away until the agent starts again.
func (r *Registry) Shutdown(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopping = true
	return r.settle(ctx)
}

// Leave deletes all values, and keeps them away until the agent starts again, or until it is called with false.
func (r *Registry) Leave(ctx context.Context, leaves bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.left = leaves
	return r.settle(ctx)
}

// choose returns the entries with these names; all if there is no name.
func (r *Registry) choose(names []string) ([]entry, error) {
	all := slices.Concat(entriesOf(Messages(*r.configured.Load())), r.state.OfGroups)
	if len(all) == 0 {
		return nil, api.Errorf(api.CodeNotFound, "this host has no registrations").WithHint("run this on the host that registers itself")
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(e entry) bool { return e.Name == name }) {
			return nil, api.Errorf(api.CodeNotFound, "this host has no registration %q", name).WithHint("`syncagent status` lists them")
		}
	}
	return slices.DeleteFunc(all, func(e entry) bool { return len(names) > 0 && !slices.Contains(names, e.Name) }), nil
}

// settle makes the store agree with the entries, except for renewals. It returns what has kept a value from going, or the state from the disk.
func (r *Registry) settle(ctx context.Context) (failed error) {
	r.declared = cmp.Or(r.declared, r.o.Store.Policy())
	values := r.values(r.state.OfGroups)
	var status []*apiv1.Registration
	var paused []entry
	var alarms []Alarm
	beats := map[entry]beat{}
	peers := sync.OnceValue(r.o.Peers)
	for i, v := range values {
		var b beat
		if v.TTL > 0 {
			b = r.follow(ctx, v)
			beats[v.entry] = b
		}
		var registered bool
		if v.err == nil && !v.withdrawn {
			registered, v.err = r.keep(ctx, v)
		}
		if v.TTL > 0 && v.err == nil {
			v.err = b.fault(v.TTL)
		}
		var late error // only an alarm: the host is in all lists
		if v.TTL > 0 && v.err == nil && b.renewed {
			v.err, late = skewFaults(v.TTL, r.readers(v.path, peers()))
		}
		if late != nil {
			alarms = append(alarms, alarmOf(v.Name, i, v.path, late))
		}
		if v.paused {
			paused = append(paused, v.entry)
		}
		m := v.message()
		m.Registered, m.OtherRole = registered && !b.otherRole, b.otherRole
		status = append(status, m)
		if m.GetError() != "" && !errors.Is(v.err, errNoName) { // other alarms say why a host has not joined
			alarms = append(alarms, alarmOf(v.Name, i, m.GetPath(), v.err))
		}
	}
	r.settled, r.beats, r.state.Paused = values, beats, paused
	for path, name := range r.state.Written {
		if slices.ContainsFunc(values, func(v value) bool { return v.claims(path, name, beats[v.entry]) }) {
			continue
		}
		if err := r.remove(ctx, path, name); err != nil {
			failed = fmt.Errorf("registration %s: its value cannot be deleted: %w", name, err)
			i := slices.IndexFunc(values, func(v value) bool { return v.Name == name })
			alarms = append(alarms, alarmOf(name, i, path, fault{alarmcode.CauseUndeleted, "its value cannot be deleted: " + err.Error()}))
		}
	}
	r.state.keepDeletes(status)
	r.status.Store(&status)
	r.everWritten.Store(new(r.state.everWritten()))
	if ctx.Err() == nil {
		r.o.Alarm(alarms)
	}
	return errors.Join(failed, r.state.save())
}

// readers returns those of some peers that may read a path.
func (r *Registry) readers(path string, peers []Peer) []Peer {
	policy := r.o.Store.Policy()
	return slices.DeleteFunc(slices.Clone(peers), func(p Peer) bool { return p.Skew.Abs() <= leastSkew || !policy.MayReadPath(p.Key, path) })
}

// keep writes a fact if the store lacks it, and reports whether the store has the value.
func (r *Registry) keep(ctx context.Context, v value) (registered bool, err error) {
	stored, marked, err := r.stored(v.path)
	if err != nil {
		return false, err
	}
	if stored != nil { // the entry may have had another name, or the record was lost
		r.state.Written[v.path] = v.Name
		r.state.noteStored(v.Name)
	}
	if v.TTL > 0 {
		if stored != nil && stored.Expires.IsZero() { // it was a fact, which would stay if the probe never passed
			_, err = r.writeFor(ctx, v, v.TTL)
		}
		return stored != nil, err
	}
	least, most := r.factLifetime()
	if stored != nil && marked && string(stored.Value) == v.text {
		lasting := stored.Expires.IsZero()
		if (most == 0 && lasting) || (most > 0 && !lasting && stored.Expires.Sub(r.o.Store.AgentTime()) >= least) {
			return true, nil
		}
	}
	_, err = r.writeFor(ctx, v, most)
	return err == nil, err
}

// factLifetime returns zeros, unless this host is retired when it stays away. No command would remove its facts then, so they expire in
// the span in which that happens.
func (r *Registry) factLifetime() (least, most time.Duration) {
	guest, invited := r.o.Store.Policy().Guest(r.o.Self)
	if !invited || guest.Permanent() {
		return 0, 0
	}
	return guest.Away(), guest.Away() + guest.HeartbeatGap()
}

func (r *Registry) stored(path string) (own *crdtstore.Item, marked bool, err error) {
	snapshot, err := r.o.Store.Snapshot()
	if err != nil {
		return nil, false, err
	}
	defer snapshot.Close()
	return snapshot.OwnValue(path)
}

// writeFor writes a value that expires after some time, or never if that is zero. The store may follow a corrected clock just before it takes
// the write. The value would then last for as long as the clock was ahead, so it is written again.
func (r *Registry) writeFor(ctx context.Context, v value, lifetime time.Duration) (expires time.Time, err error) {
	for {
		if lifetime > 0 {
			expires = r.o.Store.AgentTime().Add(lifetime)
		}
		if err := r.write(ctx, v, expires); err != nil || !expires.After(r.o.Store.AgentTime().Add(lifetime)) {
			return expires, err
		}
	}
}

// write is put, unless the host may have lost the entry with a group.
func (r *Registry) write(ctx context.Context, v value, expires time.Time) error {
	if v.ofGroups && r.declared.LosesPlace(r.o.Self, r.o.Store.Policy()) { // the admin's command may just have deleted the value
		if stored, _, _ := r.stored(v.path); stored == nil {
			return errors.New("this host has left a group, and its services have not followed yet: see `systemctl status syncagent-services`")
		}
	}
	return r.put(ctx, v, expires)
}

// put stores a value. An expiry of zero means none.
func (r *Registry) put(ctx context.Context, v value, expires time.Time) error {
	if err := r.state.note(v.path, v.Name); err != nil {
		return err
	}
	op := crdtstore.Op{Path: v.path, Value: []byte(v.text), Mode: crdtstore.NoMode, Expires: expires, Registration: true}
	_, err := r.o.Store.Write(ctx, []crdtstore.Op{op})
	if err == nil {
		r.state.noteStored(v.Name)
	}
	return err
}

// remove deletes the value that the named entry has written at a path, unless somebody else has written there since.
func (r *Registry) remove(ctx context.Context, path, name string) error {
	if r.o.Store.Policy() == nil {
		return crdtstore.ErrNoPolicy
	}
	stored, _, err := r.stored(path)
	if err != nil {
		return err
	}
	if stored != nil {
		version, err := r.o.Store.Write(ctx, []crdtstore.Op{{Path: path, Delete: true, Registration: true}})
		if err != nil {
			return err
		}
		r.state.Deletes = append(r.state.Deletes, deletion{name, path, version.String()})
	}
	delete(r.state.Written, path)
	return nil
}
