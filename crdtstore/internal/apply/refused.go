package apply

import (
	"errors"
	"io/fs"
	"os"
	"sync"

	"syncagent/internal/alarmcode"
)

// probeEvery is how often a chunk is fetched while chunks cannot be stored, in milliseconds.
const probeEvery = 10_000

// Refusals follows whether the disk takes what the store writes. Free space does not tell: a quota, a file system that is read-only
// and wrong permissions show only in the error of a write. It is safe for concurrent use.
type Refusals struct {
	alarm func(code, message string)

	mu      sync.Mutex
	message string // of the alarm not-stored; empty: the last write succeeded
	probed  int64  // agent time of the last failure or probe, Unix milliseconds
}

// Note raises the alarm not-stored for the error of a write, and ends it for nil.
func (r *Refusals) Note(err error, now int64) {
	message := ""
	if err != nil {
		message = "the disk of data_dir refuses data: " + withoutFile(err).Error()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.probed = now
	if message != r.message {
		r.message = message
		r.alarm(alarmcode.NotStored, message)
	}
}

// Any reports whether the last write failed.
func (r *Refusals) Any() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.message != ""
}

// expire ends the alarm if no write was tried for a minute.
func (r *Refusals) expire(now int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.message != "" && now-r.probed >= 60_000 {
		r.message = ""
		r.alarm(alarmcode.NotStored, "")
	}
}

// withoutFile leaves out the name of the file, which differs for each chunk.
func withoutFile(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return e.Err
	}
	return err
}

// Fetch calls ask with the number of chunks that may be fetched now, out of limit. While the disk refuses them, that is one from
// time to time. ask reports whether it gave out any.
func (r *Refusals) Fetch(limit int, now int64, ask func(limit int) bool) {
	r.mu.Lock()
	if r.message == "" {
		r.mu.Unlock()
		ask(limit)
		return
	}
	defer r.mu.Unlock()
	if since := now - r.probed; (since >= probeEvery || since < 0) && ask(min(limit, 1)) {
		r.probed = now
	}
}
