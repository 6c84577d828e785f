package mirror

import (
	"maps"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/dirwatch"
	"syncagent/sync/mirror/internal/plan"
)

// People and programs change files in steps: an editor renames the old file before it writes the new one, a renewal writes the
// key and then the certificate, `rm -r site` comes before `cp -r new site`. The source must see one change. So a local change
// is unsettled while its file is young, gone since just now, or open for writing, and all local changes wait for those.

const (
	// settleTime is how long a local change must have been left alone before it is put.
	settleTime = 200 * time.Millisecond
	// maxOpen is how long a file of Options.AlwaysOpen waits that is written now and then, such as a log.
	maxOpen = 10 * time.Minute
)

// settler knows the local changes that are not complete yet.
type settler struct {
	dir       *workdir
	publishes bool
	settleFor time.Duration // how long a local change must have been left alone
	openFor   time.Duration // how long one waits for a program that has the file open

	local    *dirwatch.Watch      // nil: the directory is not watched
	settling map[string]time.Time // local changes that wait until all are complete -> since when
	missing  map[string]time.Time // since when files that the mirror knows are gone, for as long as that is looked at
	rests    time.Time            // when the first of the open files will have been left alone for long; zero: none waits
}

func newSettler(dir *workdir, publishes bool, settleFor, openFor time.Duration) *settler {
	return &settler{dir: dir, publishes: publishes, settleFor: settleFor, openFor: openFor, settling: map[string]time.Time{}}
}

// watch has the settler ask a watch about open files and new changes.
func (st *settler) watch(local *dirwatch.Watch) { st.local = local }

// wait has a path looked at again. It has waited for so long already.
func (st *settler) wait(path string, waited time.Duration) {
	st.settling[path] = time.Now().Add(-waited)
}

// waits reports whether a path waits, and waiting returns all that do.
func (st *settler) waits(path string) bool {
	_, waits := st.settling[path]
	return waits
}

func (st *settler) waiting() []string { return slices.Collect(maps.Keys(st.settling)) }

// endWait takes a path out before it is looked at again, and returns how long it has waited.
func (st *settler) endWait(path string) time.Duration {
	defer delete(st.settling, path)
	return time.Since(st.waitingSince(path))
}

// setMissing takes what isRecent has collected for a plan.
func (st *settler) setMissing(missing map[string]time.Time) { st.missing = missing }

// touched notes an event at a path: a missing file may have been there meanwhile.
func (st *settler) touched(path string) { delete(st.missing, path) }

// isRecent reports whether somebody may still be changing a file of this host. It adds a file that is gone to missing, with the
// time since when that is known. A removal that was held has settled long ago.
func (st *settler) isRecent(i plan.Item, missing map[string]time.Time) bool {
	switch {
	case !st.publishes:
		return false
	case i.OnDisk.Kind == plan.Regular:
		age := time.Since(time.Unix(0, i.OnDisk.Fingerprint.ChangeTime))
		return age < st.settleFor && age > -st.settleFor // a change in the future is one of the clock
	case !i.HasBase || i.Base.Held:
		return false
	}
	since, known := st.missing[i.Path]
	if !known {
		since = time.Now()
	}
	missing[i.Path] = since
	return time.Since(since) < st.settleFor
}

// beingWritten reports whether a program still has the item's file open for writing, and has not left it alone for long.
func (st *settler) beingWritten(i plan.Item) bool {
	mayWait := st.settleFor != 0 && i.Waited < st.openFor
	rests := time.Unix(0, i.OnDisk.Fingerprint.ChangeTime).Add(plan.MaxSettling)
	if i.OnDisk.Kind != plan.Regular || !mayWait || !time.Now().Before(rests) {
		return false
	}
	open, _ := st.isOpen(i.Path)
	if open && (st.rests.IsZero() || rests.Before(st.rests)) {
		st.rests = rests
	}
	return open
}

// isOpen reports whether a file is open for writing. Where the kernel does not say, the answer is what the watch has seen.
func (st *settler) isOpen(path string) (open, byKernel bool) {
	if open, known := st.dir.files().OpenForWriting(path); known {
		return open, true
	}
	return !st.local.OpenSince(path).IsZero(), false
}

// beginPlan returns the function for plan.Rules.BeingWritten.
func (st *settler) beginPlan() func(plan.Item) bool {
	st.rests = time.Time{}
	return st.beingWritten
}

// mayHaveRested reports whether an open file that waits may have been left alone for long enough by now.
func (st *settler) mayHaveRested() bool { return !st.rests.IsZero() && time.Now().After(st.rests) }

// waitingSince returns since when a path has been among the local changes that wait.
func (st *settler) waitingSince(path string) time.Time {
	since, waits := st.settling[path]
	open := st.local.OpenSince(path)
	openedEarlier := !open.IsZero() && open.Before(since)
	if !waits || openedEarlier {
		since = open
	}
	if since.IsZero() {
		return time.Now()
	}
	return since
}

// unsettled reports whether the mirror waits for local changes that will soon be complete, and not only for files such as a log
// that is always open.
func (st *settler) unsettled() bool {
	for _, since := range st.settling {
		if time.Since(since) < plan.MaxSettling {
			return true
		}
	}
	return false
}

// changedSincePlan reports whether something else changed since the plan was made. The changes may belong together, so all wait.
func (st *settler) changedSincePlan(items []plan.Item) bool {
	if !st.local.Changed() || slices.ContainsFunc(items, func(i plan.Item) bool { return i.Waited >= plan.MaxSettling }) {
		return false
	}
	for _, i := range items {
		st.wait(i.Path, i.Waited)
	}
	return len(items) > 0
}

// In ModeBoth a command may write a file beside those that it reads, as postmap does, and other bytes each time. The other host
// takes the file and runs its own command, which writes the file again, and so on without end. So a mirror counts how often a
// command of this host writes over what came from another one, and puts the file after growing pauses.
const (
	freeRounds  = 2 // so that each host has the file that belongs to the last edit
	firstRound  = 30 * time.Second
	lastRound   = 24 * time.Hour
	whyFeedback = "commands on several hosts write this file in turn, with another content each time: exclude it from the mirror; " +
		"until then it is put after growing pauses"
)

// feedback is a file that a command of this host wrote.
type feedback struct {
	rounds  int
	wrote   time.Time      // the file's time when it was counted
	until   time.Time      // it waits
	version record.Version // that the source gave it; zero: not put yet
}

// feedbacks has those files by path. It outlasts a session.
type feedbacks struct {
	files     map[string]feedback
	byCommand func(at time.Time) bool // see commandLog.ranAround
}

// published notes the version that the source gave a file.
func (fb *feedbacks) published(path string, v record.Version) {
	if known, ok := fb.files[path]; ok {
		known.version = v
		fb.files[path] = known
	}
}

// count reports whether a local change has to wait.
func (fb *feedbacks) count(i plan.Item, now time.Time) bool {
	e := fb.files[i.Path]
	if e.wrote.Equal(i.OnDisk.ModTime) {
		return now.Before(e.until)
	}
	if !fb.byCommand(i.OnDisk.ModTime) {
		return false
	}
	pause := e.until.Sub(e.wrote)
	if now.Sub(e.wrote) > 10*time.Minute+4*max(pause, 0) { // another edit than the one that began it
		e.rounds = 0
	}
	if i.HasBase && i.Base.Version != e.version {
		e.rounds++
	}
	e.wrote, e.until = i.OnDisk.ModTime, i.OnDisk.ModTime
	if e.rounds >= freeRounds {
		e.until = now.Add(min(firstRound<<min(2*(e.rounds-freeRounds), 20), lastRound))
	}
	fb.files[i.Path] = e
	return now.Before(e.until)
}
