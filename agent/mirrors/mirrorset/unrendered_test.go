package mirrorset

import (
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// In these tests, a write leaves a template that cannot be rendered.

func TestG14_WriteThatCannotBeRenderedIsHeldByAllMirrors(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		for _, h := range w.hosts {
			h.edit = `{{ if key "/app/site" | regexMatch "bad" }}{{ key "/nowhere" }}{{ end }}`
		}
		w.bootAllButLast()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		w.wantNoKeys("after the typo")
		w.settle(map[string]string{"site": "bad-again"})
		w.restartAll()
		time.Sleep(simSettle)
		w.wantNoKeys("after a second typo and a restart")
		w.settle(map[string]string{"site": "better"})
		for _, h := range w.started() {
			if h.keys() == "" || h.state() != w.state() {
				w.t.Errorf("after the repair %s, and the key %q", h, h.keys())
			}
		}
	}, hostKind{template: true, second: true}, hostKind{template: true, rollback: true, service: true, second: true})
}

// Only the first host fails to render the write. The others must not wait for it for ever.
func TestTemplateThatFailsOnlyOnTheFirstHostHoldsNoKeysElsewhere(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts[0].edit = `{{ if key "/app/logo" | regexMatch "new" }}{{ key "/nowhere" }}{{ end }}`
		w.bootAllButLast()
		w.settle(map[string]string{"logo": "new"})
		w.spanningChangeOf("good")
		time.Sleep(simSettle)
		for _, h := range w.started()[1:] {
			if h.keys() == "" || h.state() != w.state() {
				w.t.Errorf("%s, and the key %q", h, h.keys())
			}
		}
	}, hostKind{template: true, second: true})
}

// The backend has had its turn on that host. The earlier write has not, and nobody must wait for a verdict on it.
func TestHostThatCannotRenderAWriteIsNotTakenToTryIt(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts[0].edit = `{{ if key "/app/logo" | regexMatch "new" }}{{ key "/nowhere" }}{{ end }}`
		w.bootAllButLast()
		w.write(map[string]string{"logo": "new"})
		time.Sleep(100 * time.Millisecond) // the others must not have had their turn yet
		w.register("backend1", "good")
		time.Sleep(simSettle)
		w.wantCurrent(w.started()[1:]...)
	}, hostKind{template: true}, hostKind{template: true, rollback: true, service: true})
}
