package lives

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// tick is the unit in which the operator's actions are timed.
const tick = 250 * time.Millisecond

// logbook has what the applications and the operator do. It is safe for concurrent use.
type logbook struct {
	began time.Time

	mu    sync.Mutex
	runs  []appRun // by their start
	notes []logLine
}

type logLine struct {
	at        time.Duration
	who, text string
}

// The commands of an application.
const (
	checkCommand   = "check"
	restartCommand = "restart"
	probeCommand   = "probe"
)

// outcome is how a command has ended.
type outcome string

const (
	stillRuns outcome = "runs"
	succeeded outcome = "passed"
	refused   outcome = "failed"
	tooEarly  outcome = "early"  // the application is still coming up, or another part of the write is still on its way
	cutShort  outcome = "killed" // by its timeout, or because its mirror was stopped
)

// appRun is one run of a command of an application.
type appRun struct {
	at, ended time.Duration // ended is forever while it runs
	app       *app
	command   string
	result    outcome
	blameless bool     // it has failed for another cause than its files
	words     []string // sorted
}

func (r appRun) passed() bool   { return r.result == succeeded }
func (r appRun) failed() bool   { return r.result == refused }
func (r appRun) String() string { return fmt.Sprintf("the %s of %s at %v", r.command, r.app, r.at) }

// has reports whether the command has seen a word, or one of its batch.
func (r appRun) has(w *word) bool {
	isSeen := func(w *word) bool { return slices.Contains(r.words, w.String()) }
	return isSeen(w) || slices.ContainsFunc(w.batch, isSeen)
}

func (b *logbook) now() time.Duration { return time.Since(b.began).Truncate(time.Millisecond) }

// note records what the operator does or sees.
func (b *logbook) note(format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		b.notes = append(b.notes, logLine{b.now(), "#", strings.TrimRight(line, "\n")})
	}
}

// begin records the start of a command, and returns what records its end.
func (b *logbook) begin(a *app, command string, words []string) (end func(result outcome, blameless bool)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := len(b.runs)
	b.runs = append(b.runs, appRun{at: b.now(), ended: forever, app: a, command: command, result: stillRuns, words: words})
	return func(result outcome, blameless bool) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.runs[i].ended, b.runs[i].result, b.runs[i].blameless = b.now(), result, blameless
	}
}

// all returns the runs of all commands so far.
func (b *logbook) all() []appRun {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.runs)
}

// since returns the runs that began at a time or later.
func (b *logbook) since(at time.Duration) []appRun {
	return those(b.all(), func(r appRun) bool { return r.at >= at })
}

// lastRun returns the last run of a command of an app among some runs. Its command is empty if there is none.
func lastRun(runs []appRun, a *app, command string) appRun {
	for _, r := range slices.Backward(runs) {
		if r.app == a && r.command == command {
			return r
		}
	}
	return appRun{}
}

// String returns the whole history, with the time in seconds. It leaves out a run that only repeats the last one of its app.
func (b *logbook) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	lines := slices.Clone(b.notes)
	for _, r := range b.runs {
		text := fmt.Sprint(r.command, " ", r.result, " ", r.words)
		if r.ended != r.at && r.result != stillRuns {
			text += fmt.Sprint(" after ", r.ended-r.at)
		}
		lines = append(lines, logLine{r.at, r.app.String(), text})
	}
	slices.SortStableFunc(lines, func(a, b logLine) int { return cmp.Compare(a.at, b.at) })
	var text strings.Builder
	last := map[string]string{}
	for _, l := range lines {
		if l.who == "#" || last[l.who] != l.text {
			fmt.Fprintf(&text, "%7.2f %s %s\n", l.at.Seconds(), l.who, l.text)
		}
		last[l.who] = l.text
	}
	return text.String()
}
