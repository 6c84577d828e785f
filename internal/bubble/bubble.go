// Package bubble runs tests in virtual time. It is testing/synctest, made safe for the race detector.
//
// Go 1.26 gives all timers of a bubble one context of the detector, and a timer that is already due fires on the thread that set it. If two
// threads do that at once, they corrupt the context and the test binary crashes (compare https://go.dev/issue/78156). So under the detector,
// the process has one processor while any bubble runs. It still finds races, since it judges by synchronization and not by timing.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Test runs f in a bubble, as [synctest.Test] does.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		enter()
		defer leave()
	}
	synctest.Test(t, f) //nolint:forbidigo // the one place
}

// running counts the bubbles of parallel tests.
var running struct {
	sync.Mutex
	bubbles    int
	processors int // before the first of them
}

func enter() {
	running.Lock()
	defer running.Unlock()
	if running.bubbles == 0 {
		running.processors = runtime.GOMAXPROCS(1)
	}
	running.bubbles++
}

func leave() {
	running.Lock()
	defer running.Unlock()
	running.bubbles--
	if running.bubbles == 0 {
		runtime.GOMAXPROCS(running.processors)
	}
}
