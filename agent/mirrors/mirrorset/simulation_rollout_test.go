package mirrorset

import (
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// The tests here let a rollout meet a stopped change of the same path.

var rolloutKinds = []hostKind{{check: true}, {rollback: true, service: true}, {template: true, check: true}}

func (w *world) wantAll(state string) {
	w.t.Helper()
	time.Sleep(simSettle / 2)
	for _, h := range w.started() {
		w.wantStatus(h, state, "")
	}
}

func TestG13_RolloutDoesNotSplitAStoppedChange(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		good := w.state()
		w.settle(map[string]string{"logo": "bad", "extra": "1"})
		w.rollOut()
		w.wantAll("crt=0 key=0 logo=1 site=good")
		w.restartAll()
		w.wantAll("crt=0 key=0 logo=1 site=good")
		w.endRollout(false)
		w.wantAll(good)
		w.rollOut()
		w.wantAll("crt=0 key=0 logo=2 site=good")
		w.endRollout(true)
		w.wantAll(w.state())
		w.wantBadOn(1)
	}, rolloutKinds...)
}

func TestG13_TakingBackAfterABadWriteOfTheSamePath(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		good := w.state()
		w.rollOut()
		w.wantAll("crt=0 key=0 logo=1 site=good")
		w.settle(map[string]string{"logo": "bad"})
		w.endRollout(false)
		w.wantAll(good)
		w.wantBadOn(1)
	}, rolloutKinds...)
}
