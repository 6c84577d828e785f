package stall

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// ErrHangs is the error of Read when it has given up.
var ErrHangs = errors.New("its file system does not answer")

// reads has a *readState for each name. A thread that hangs is lost to the whole process, so all callers share it.
var reads sync.Map

type readState struct {
	probe Probe[struct{}]
	slow  atomic.Bool // a read has ended late, but within Limit, and none has hung since
}

// Read returns what read makes of the files that a setting names, or ErrHangs. The caller treats them as unreadable, raises an alarm, and
// tries again later. Read waits as Probe.Call does, for each name. But slow is not dead: files that have answered late get all of Limit.
func Read[T any](name string, read func() (T, error)) (T, error) {
	known, _ := reads.LoadOrStore(name, &readState{})
	state := known.(*readState) //nolint:forcetypeassert // nothing else is stored
	wait := patience
	if state.slow.Load() {
		wait = Limit
	}
	var (
		result, none T
		err          error
	)
	_, answered := state.probe.within(wait, func() struct{} {
		start := time.Now()
		result, err = read()
		if took := time.Since(start); took >= patience {
			state.slow.Store(took < Limit)
		}
		return struct{}{}
	})
	if !answered {
		return none, fmt.Errorf("%s: %w", name, ErrHangs)
	}
	return result, err
}
