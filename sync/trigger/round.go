package trigger

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// othersWait is how long a command waits for the files of other mirrors. Then it starts without them.
	othersWait = 30 * time.Second
	// filesWait is how long files wait for a command that has just started, so that it finds all of them in one state.
	filesWait = 2 * time.Second

	forever = time.Duration(math.MaxInt64)
)

// Round joins the mirrors of one agent, as the files of a service may belong to several of them. All of them put a write in
// place before the first command starts, and a command that several of them want runs once.
//
// States of the store are numbers that grow. Each mirror says up to which of them its files are complete. Nobody waits for a
// mirror that fails, and for a slow one only for a while.
type Round struct {
	mu       sync.Mutex
	changed  chan struct{}        // closed and replaced when something below has changed
	mirrors  map[*mirror]progress // those that commands wait for
	state    uint64               // the last one that changed files: commands wait until each mirror has it
	triggers []*state             // of all mirrors that run
	commands map[string]bool      // keys of those that are under way, and names of Spec.Alone; false: it waits for files
	started  time.Time            // when the last of them did
}

// mirror stands for a Runner in the Round. It has the values of the variables that differ between mirrors.
type mirror struct{ prefix, dir string }

// progress is how far the files of a mirror are.
type progress struct {
	state    uint64 // they have everything up to this one; 0: everything so far, as nothing in the store changes them
	changing bool   // they may have a part of a later one
	changed  bool   // they did since state was known
}

var changing = progress{changing: true, changed: true}

// NewRound returns a Round without mirrors.
func NewRound() *Round {
	return &Round{changed: make(chan struct{}), mirrors: map[*mirror]progress{}, commands: map[string]bool{}}
}

// Changing says that the files of this mirror are about to change: no command starts before they are complete again. It waits
// a moment for commands that have just started.
func (r *Runner) Changing(ctx context.Context) {
	round := r.o.Round
	change := func() { round.mirrors[r.mirror] = changing }
	round.mu.Lock()
	left := filesWait - time.Since(round.started)
	round.mu.Unlock()
	if !round.await(ctx, left, func() bool {
		for _, runs := range round.commands {
			if runs {
				return false
			}
		}
		change()
		return true
	}) {
		round.change(change)
	}
}

// Complete says that the files of this mirror have everything up to a state of the store, except what cannot be written.
func (r *Runner) Complete(state uint64) {
	round := r.o.Round
	round.change(func() {
		changed := round.mirrors[r.mirror].changed
		if changed && state > 0 {
			round.state, changed = max(round.state, state), false
		}
		round.mirrors[r.mirror] = progress{state: state, changed: changed}
	})
}

// Ignore says that no command waits for the files of this mirror, until Changing or Complete is called.
func (r *Runner) Ignore() {
	r.o.Round.change(func() { delete(r.o.Round.mirrors, r.mirror) })
}

// start waits until all files are complete and no other run of the same command is under way. It returns the triggers that the
// run is for, t among them, and a function that ends it. It returns none after the end of ctx, and if t has had more than so many
// runs: then one for another trigger was for t, too.
func (r *Round) start(ctx context.Context, t *state, runs int) (all []*state, end func()) {
	// A command that asks for which mirror it runs has a run for each. Finding that out searches PATH and reads scripts, so it is
	// only done if another mirror has the same command.
	perMirror := sync.OnceValue(t.spec.command().readsMirrorVariables)
	apart := func(other *state) bool { return *other.mirror != *t.mirror && perMirror() }
	own := []string{t.key + "\x00" + t.mirror.prefix + "\x00" + t.mirror.dir}
	if !slices.ContainsFunc(r.sameCommand(t), apart) {
		own = append(own, t.key)
	}
	if t.spec.Alone {
		own = append(own, t.spec.Name)
	}
	note := func(started bool) {
		for _, k := range own {
			r.commands[k] = started
		}
	}
	busy := func(k string) bool { _, is := r.commands[k]; return is }
	end = func() {
		r.change(func() { maps.DeleteFunc(r.commands, func(k string, _ bool) bool { return slices.Contains(own, k) }) })
	}
	if !r.await(ctx, forever, func() bool {
		t.takes = own
		if slices.ContainsFunc(own, busy) {
			return false
		}
		note(false)
		return true
	}) {
		return nil, nil
	}
	if t.runs() != runs {
		end()
		return nil, nil
	}
	behind := func(_ *mirror, p progress) bool { return p.changing || p.state > 0 && p.state < r.state }
	begin := func() bool {
		for m, p := range r.mirrors {
			if behind(m, p) {
				return false
			}
		}
		note(true)
		r.started = time.Now()
		return true
	}
	if !r.await(ctx, othersWait, begin) && ctx.Err() == nil {
		r.change(func() {
			maps.DeleteFunc(r.mirrors, behind)
			begin()
		})
	}
	if ctx.Err() != nil {
		end()
		return nil, nil
	}
	all = slices.DeleteFunc(r.sameCommand(t), func(other *state) bool { return !other.pending() || apart(other) })
	return append(all, t), end
}

// sameCommand returns the other triggers that have the command of t.
func (r *Round) sameCommand(t *state) (others []*state) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, other := range r.triggers {
		if other != t && other.key == t.key {
			others = append(others, other)
		}
	}
	return others
}

// excludedBy returns the triggers that cannot start a run while that of t is under way.
func (r *Round) excludedBy(t *state) (excluded []*state) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, other := range r.triggers {
		if slices.ContainsFunc(other.takes, func(key string) bool { return slices.Contains(t.takes, key) }) {
			excluded = append(excluded, other)
		}
	}
	return excluded
}

// await calls try until it returns true, and reports false if ctx ends or the time is over before. Try has mu.
func (r *Round) await(ctx context.Context, atMost time.Duration, try func() bool) bool {
	late := time.NewTimer(atMost)
	defer late.Stop()
	for {
		r.mu.Lock()
		ok, changed := try(), r.changed
		r.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-changed:
		case <-late.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// change has fn change something that others may wait for.
func (r *Round) change(fn func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fn()
	close(r.changed)
	r.changed = make(chan struct{})
}
