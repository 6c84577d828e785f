package mirrors

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
	"syncagent/agent/staging"
	"syncagent/crdtstore/record"
	"syncagent/internal/bubble"
	"syncagent/sync/mirror"
)

func mayWriteAll(string) bool { return true }

func (h *simHost) title() string {
	status, _ := h.running().Status()
	return status[0].GetName()
}

// deployWithRemovals boots two hosts, and writes a site together with so many deletes that they are held.
func (w *world) deployWithRemovals(site string) {
	old, next := map[string]string{}, map[string]string{"site": site}
	for n := range 21 {
		old[fmt.Sprint("old", n)] = "x"
		next[fmt.Sprint("old", n)] = ""
	}
	w.write(old)
	w.boot(w.hosts[0])
	w.boot(w.hosts[1])
	time.Sleep(simSettle)
	w.write(next)
}

func TestConfirmationOfAnEarlierReleaseNeedsNoYes(t *testing.T) {
	withHosts(t, func(w *world) {
		w.deployWithRemovals("bad")
		time.Sleep(simSettle)
		_, err := w.hosts[0].running().Confirm(w.t.Context(), w.hosts[0].title(), mayWriteAll)
		w.must(err)
		time.Sleep(simSettle)
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true}, hostKind{rollback: true, service: true})
}

// fullSource has no room for a large value.
type fullSource struct{ Source }

func (fullSource) Incoming(context.Context, string) ([]mirror.Incoming, error) {
	return []mirror.Incoming{{Path: "/app/large", Version: record.Version{HLC: 1}, NoRoom: true}}, nil
}

func TestConfirmationThatSkipsALargeFileForcesNoChange(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := worldOf(t, 0, []hostKind{{}})
		h, before := w.hosts[0], w.state()
		store := staging.New(w.store, h.key, func() bool { return true }, staging.OpenTaken(t.TempDir()))
		m, err := mirror.New(fullSource{Source{direct: kv.NewDirect(store)}}, mirror.Options{
			Prefix: "/app", Dir: h.out(), StateDir: t.TempDir(), Waves: []string{"1", "all"}, NoWatch: true, Log: quiet(),
		})
		w.must(err)
		w.must(m.Once(t.Context()))
		w.write(map[string]string{"site": "bad"}) // nobody gives it a turn
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = m.Run(t.Context()) })
		synctest.Wait()
		for n, want := range []string{before, w.state()} {
			r, err := (&Mirror{Mirror: m}).do(t.Context(), &apiv1.MirrorCommand{Confirm: true})
			synctest.Wait()
			if err != nil || r.GetChanges() != 1 || h.state() != want {
				t.Fatalf("confirmation %d: %v, %v; the files have %q, want %q", n+1, r, err, h.state(), want)
			}
		}
	})
}
