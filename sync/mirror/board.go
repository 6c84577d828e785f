package mirror

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"syncagent/internal/holdup"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/layout"
)

// board is where sessions post their results, and callers their confirmations. It is safe for concurrent use.
type board struct {
	log     *slog.Logger
	filled  atomic.Bool  // a first change is live, although it may be on trial
	probing atomic.Int32 // above 0: Options.Probe judges a change
	posted  pause.Signal // see Mirror.Posted

	mu        sync.Mutex
	status    Status
	faults    map[string]pathFault // path -> why it is not as wanted, after the last pass
	held      layout.Set           // paths whose removal is held at present; replaced, never changed
	confirmed layout.Set           // paths whose removal somebody agreed to
	edits     layout.Set           // local edits that stay; replaced, never changed
	undos     layout.Set           // those of them whose undo somebody agreed to
	wider     layout.Set           // files that stay wider than Options.FileMode; replaced, never changed
	closing   layout.Set           // those of them that somebody agreed to narrow
	renewed   map[string]bool      // see Mirror.Renewed
}

func newBoard(o *Options) *board {
	status := Status{Prefix: o.Prefix, Dir: o.Dir, State: StateStarting}
	if o.Mode != ModePush && !o.renders() {
		status.FileMode = uint16(o.FileMode)
	}
	return &board{log: o.Log, posted: pause.NewSignal(), status: status, confirmed: layout.Set{}, renewed: map[string]bool{}}
}

// get returns a copy of the status.
func (b *board) get() (s Status) {
	b.view(func(now Status) { s = now })
	return s
}

// view calls read with a copy of the status, which cannot change until read returns.
func (b *board) view(read func(Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.status
	s.Problems, s.Notes = slices.Clone(s.Problems), slices.Clone(s.Notes)
	if s.ProbeFails != "" {
		s.Notes = append(s.Notes, s.ProbeFails)
	}
	s.Probing = b.probing.Load() > 0
	if s.Probing {
		s.Notes = append(s.Notes, holdup.ProbeRuns)
	}
	read(s)
}

func (b *board) set(change func(*Status)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	was := b.status.State
	change(&b.status)
	b.posted.Notify()
	if is := b.status.State; is != was && is != StateSyncing && was != StateSyncing {
		b.log.Debug("mirror state", "dir", b.status.Dir, "was", string(was), "is", string(is))
	}
}

// postRenewed says whether a path of the source has a public value that was renewed.
func (b *board) postRenewed(path string, renewed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if renewed {
		b.renewed[path] = true
	} else {
		delete(b.renewed, path)
	}
}

func (b *board) forgetRenewed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	clear(b.renewed)
}

func (b *board) renewedPaths() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(b.renewed))
}

// markFilled records that a first change is live. Nothing takes that back.
func (b *board) markFilled()    { b.filled.Store(true) }
func (b *board) isFilled() bool { return b.filled.Load() }

// beginProbe has the status say that the probe runs, until end is called. Calls may be nested.
func (b *board) beginProbe() (end func()) {
	b.probing.Add(1)
	b.posted.Notify()
	return func() { b.probing.Add(-1) }
}

// post is set for the result of a pass.
func (b *board) post(faults map[string]pathFault, held layout.Set, change func(*Status)) {
	b.set(func(s *Status) {
		b.faults, b.held = faults, held
		change(s)
	})
}

// fault returns why a path is not as wanted, with the state of that moment.
func (b *board) fault(path string) (f pathFault, state State, unchecked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.faults[path], b.status.State, b.status.Unchecked != ""
}

// postRemovals names the held removals before their pass has ended.
func (b *board) postRemovals(held layout.Set) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held = held
}

func (b *board) heldRemovals() layout.Set {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.held
}

// confirm agrees to the removals that are held, and returns their number.
func (b *board) confirm() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.Copy(b.confirmed, b.held)
	return len(b.held)
}

// confirmedRemovals returns the removals that somebody agreed to and that are not done yet.
func (b *board) confirmedRemovals() layout.Set {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.confirmed)
}

// endConfirmations ends the agreement to those of the removals that are done, or are none any more. It lasts for paths that have
// to be compared again: a check may have refused the change, or the source may have moved on.
func (b *board) endConfirmations(confirmed layout.Set, isPending func(path string) bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.confirmed, func(path string, _ bool) bool { return confirmed[path] && !isPending(path) })
}

// postEdits names the local edits that stay after a pass. An agreement to undo one ends with it.
func (b *board) postEdits(edits layout.Set) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.edits = edits
	maps.DeleteFunc(b.undos, func(path string, _ bool) bool { return !edits[path] })
}

func (b *board) keptEdits() layout.Set {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.edits
}

// confirmUndos agrees to undo the edits that stay, and returns their number.
func (b *board) confirmUndos() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.undos = maps.Clone(b.edits)
	return len(b.undos)
}

// postWider names the files that stay wider than Options.FileMode after a pass. An agreement to narrow one ends with it.
func (b *board) postWider(files layout.Set) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wider = files
	maps.DeleteFunc(b.closing, func(path string, _ bool) bool { return !files[path] })
}

func (b *board) widerFiles() layout.Set {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.wider
}

// confirmClosing agrees to narrow these files, and returns their number.
func (b *board) confirmClosing() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closing = maps.Clone(b.wider)
	return len(b.closing)
}

func (b *board) filesToClose() layout.Set {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.closing)
}

func (b *board) mayUndo(path string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.undos[path]
}
