package disk

import (
	"sync"
	"time"

	"syncagent/internal/sys/pause"
)

// badger would repeat a failed merge twenty times a second. Instead the mergers rest for as long as merges have been failing, within
// these limits.
const (
	leastRest = 5 * time.Second
	mostRest  = 5 * time.Minute
)

// mergeFailures passes on the errors of a DB's merges, and says when to try again. It is safe for concurrent use.
type mergeFailures struct {
	errs  chan error   // see DB.FailedMerges
	noted pause.Signal // for tendMergers

	mu    sync.Mutex
	since time.Time // the first failure after the last good merge; zero: none
	retry time.Time
}

func newMergeFailures() *mergeFailures {
	return &mergeFailures{errs: make(chan error, 1), noted: pause.NewSignal()}
}

// report passes an error on.
func (f *mergeFailures) report(err error) {
	select {
	case f.errs <- err:
	default:
	}
}

// note reports the error that has ended a merge, and has the mergers rest.
func (f *mergeFailures) note(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if f.since.IsZero() {
		f.since = now
	}
	f.retry = now.Add(min(max(now.Sub(f.since), leastRest), mostRest))
	f.noted.Notify()
	f.report(err)
}

// end notes that a merge has written all its tables.
func (f *mergeFailures) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.since = time.Time{}
}

// isRecent reports whether it is too early to try again.
func (f *mergeFailures) isRecent() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Now().Before(f.retry)
}
