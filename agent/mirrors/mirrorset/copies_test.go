package mirrorset

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// These tests erase /app/site, whose old version is marked.

const marked = "site=marked"

// withErasures runs a test with hosts that have not started yet.
func withErasures(t *testing.T, test func(*world), kinds ...hostKind) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := worldOf(t, 0, kinds)
		w.network = record.NetworkID{1}
		w.write(map[string]string{"site": "marked"})
		test(w)
	})
}

// inUse asks all hosts, since they share one store.
func (w *world) inUse(ctx context.Context, keys []record.Tag) (used []record.Version, complete bool) {
	complete = true
	for _, h := range w.hosts {
		if set := h.running(); set != nil {
			its, all := set.InUse(ctx, keys)
			used, complete = append(used, its...), complete && all
		}
	}
	return used, complete
}

// planErasure returns the items of an order for a path.
func (w *world) planErasure(path string) (items []erasure.Item) {
	snap, err := w.store.Snapshot()
	w.must(err)
	defer snap.Close()
	plans, err := snap.PlanErasure(w.t.Context(), path, false)
	w.must(err)
	for _, p := range plans {
		items = append(items, p.Items...)
	}
	return items
}

func (w *world) erase(path string) []erasure.Item {
	items := w.planErasure(path)
	for _, order := range erasure.Sign(w.network, mirrortest.Key("operator"), record.HLCFromMilli(time.Now().UnixMilli()), items) {
		w.must(w.store.PublishOrder(w.t.Context(), order))
	}
	time.Sleep(simSettle)
	return items
}

// marks returns the files of the host that have the marked value, except the logs of its commands.
func (h *simHost) marks() (files []string) {
	_ = filepath.WalkDir(h.top, func(path string, e fs.DirEntry, _ error) error {
		text, _ := os.ReadFile(path)
		has := bytes.Contains(text, []byte(marked)) || bytes.Contains(text, []byte(base64.StdEncoding.EncodeToString([]byte(marked))))
		if has && e.Type().IsRegular() && filepath.Dir(path) != h.top {
			files = append(files, path)
		}
		return nil
	})
	return files
}

// wantObstacle requires one obstacle with a part of its detail, or none for an empty reason.
func (w *world) wantObstacle(h *simHost, items []erasure.Item, reason erasure.Reason, part string) {
	w.t.Helper()
	got := h.running().Erasing(w.t.Context(), items, nil)
	if reason == "" && len(got) == 0 {
		return
	}
	if len(got) != 1 || got[0].Reason != reason || !strings.Contains(got[0].Detail, part) || got[0].DetailOf == "" {
		w.t.Errorf("want %q with %q, got %+v: %s", reason, part, got, h)
	}
}

func (w *world) wantErased(items []erasure.Item) {
	w.t.Helper()
	for _, h := range w.started() {
		w.wantObstacle(h, items, "", "")
		if files := h.marks(); len(files) > 0 {
			w.t.Errorf("the mark stays in %q: %s", files, h)
		}
	}
	obstacles, _, err := w.store.Erasing(items, nil)
	if err != nil || len(obstacles) > 0 {
		w.t.Errorf("the store says %+v, %v", obstacles, err)
	}
}

// traces returns a text that changes when a command runs or a file is touched.
func (h *simHost) traces() string {
	text := fmt.Sprint(h.saw("ran"), h.saw("checked"))
	files, _ := filepath.Glob(filepath.Join(h.out(), "[a-z]*"))
	for _, file := range files {
		info, err := os.Stat(file)
		h.w.must(err)
		text += fmt.Sprint(" ", file, " ", info.ModTime().UnixNano())
	}
	return text
}

func TestG16_ErasureDisturbsNoMirrorThatIsUpToDate(t *testing.T) {
	withErasures(t, func(w *world) {
		w.bootAllButLast()
		for _, h := range w.started() {
			if len(h.marks()) == 0 {
				w.t.Fatalf("no mark: %s", h)
			}
		}
		w.settle(map[string]string{"site": "next"})
		before := map[*simHost]string{}
		for _, h := range w.started() {
			before[h] = h.traces()
		}
		w.wantErased(w.erase("/app/site"))
		for h, was := range before {
			if now := h.traces(); now != was {
				w.t.Errorf("%s had %s, and has %s", h.name, was, now)
			}
		}
	}, hostKind{swap: true, service: true}, hostKind{template: true, check: true}, hostKind{})
}

func TestG16_StoppedChangeKeepsAnErasedVersionForItsMirrorAlone(t *testing.T) {
	testkit.Slow(t)
	for _, kind := range []hostKind{{rollback: true, swap: true}, {check: true, service: true}, {template: true, rollback: true, service: true}} {
		t.Run(fmt.Sprintf("%+v", kind), func(t *testing.T) {
			withErasures(t, func(w *world) {
				good := w.stopBadSite()
				running, newcomer := w.started(), w.hosts[2]
				for _, h := range running {
					w.wantObstacle(h, w.planErasure("/app/site"), erasure.Mirror, "old version of /app/site") // the warning before the signature
				}
				items := w.erase("/app/site")
				for _, h := range running { // a reboot, with the directories in memory
					h.stop()
					w.must(os.RemoveAll(h.out()))
				}
				for _, h := range running {
					h.start()
				}
				w.boot(newcomer)
				time.Sleep(simSettle)
				for _, h := range running {
					w.wantStatus(h, good, "")
					w.wantObstacle(h, items, erasure.Mirror, "old version of /app/site")
				}
				w.wantStatus(newcomer, "", "still run an erased version of /app/site")
				w.wantObstacle(newcomer, items, "", "")
				w.settle(map[string]string{"site": "repaired"})
				time.Sleep(simSettle)
				w.wantCurrent(w.hosts...)
				w.wantErased(items)
			}, kind, kind, kind)
		})
	}
}

func TestG16_NewDirectoryThatNeedsNoErasedVersionIsFilled(t *testing.T) {
	testkit.Slow(t)
	withErasures(t, func(w *world) {
		w.stopBadSite()
		w.erase("/app/site")
		w.hosts[1].only = "logo"
		w.boot(w.hosts[1])
		time.Sleep(simSettle)
		w.wantStatus(w.hosts[1], "logo=0", "")
	}, hostKind{check: true}, hostKind{check: true})
}

func TestG16_MirrorThatCannotAnswerIsNamedIfItMayHaveThePath(t *testing.T) {
	withErasures(t, func(w *world) {
		down, earlier, template := w.hosts[0], w.hosts[1], w.hosts[2]
		earlier.oldService = true
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/other", Value: []byte("1")})
		w.bootAllButLast()
		down.stopService()
		template.stopService()
		w.settle(map[string]string{"site": "next"})
		items := w.planErasure("/app/site")
		w.wantObstacle(down, items, erasure.Mirror, "does not run")
		w.wantObstacle(template, items, erasure.Mirror, "does not run")
		w.wantObstacle(earlier, items, erasure.EarlierRelease, "earlier release")
		for _, h := range w.started() {
			w.wantObstacle(h, w.planErasure("/other"), "", "")
			if _, complete := h.running().InUse(w.t.Context(), []record.Tag{items[0].Path}); complete {
				w.t.Errorf("%s knows what its service needs", h.name)
			}
		}
		w.wantObstacle(down, w.planErasure("/forgotten"), erasure.Mirror, "does not run")
		for path, want := range map[string]int{"/app/site": 1, "/other": 0, "/forgotten": 1} { // as the command asks
			dirs := append(w.network.Tags(path), w.network.PathKey("/"))
			if got := down.running().Erasing(w.t.Context(), w.planErasure(path), dirs); len(got) != want {
				w.t.Errorf("%s with its directories: %+v", path, got)
			}
		}
	}, hostKind{idle: true, service: true}, hostKind{idle: true, service: true}, hostKind{idle: true, template: true, service: true}, hostKind{})
}

func (h *simHost) pause() {
	h.stop()
	h.adjust = append(h.adjust, func(settings map[string]any) { settings["paused"] = true })
	h.start()
}

func TestG16_PausedMirrorAnswersFromItsFiles(t *testing.T) {
	withErasures(t, func(w *world) {
		w.bootAllButLast()
		for _, h := range w.started() {
			h.pause()
		}
		w.settle(map[string]string{"site": "next"})
		for _, h := range w.started() {
			w.wantObstacle(h, w.planErasure("/app/site"), erasure.Mirror, "is paused, and still has an old version of /app/site")
		}
		w.wantObstacle(w.hosts[0], w.planErasure("/app/logo"), "", "")
	}, hostKind{idle: true}, hostKind{idle: true, template: true}, hostKind{})
}

func TestG16_RenewedValueIsNoOldVersion(t *testing.T) {
	withErasures(t, func(w *world) {
		w.register("backend", "1")
		w.bootAllButLast()
		w.must(w.renew(w.t.Context()))
		items := w.erase("/app/backend")
		for _, h := range w.started() {
			w.wantObstacle(h, items, "", "")
		}
		w.wantCurrent(w.started()...)
	}, hostKind{idle: true}, hostKind{idle: true, template: true, service: true}, hostKind{})
}

func TestG16_MirrorKnowsTheCopyOfARolloutByItsTarget(t *testing.T) {
	withErasures(t, func(w *world) {
		h := w.hosts[0]
		w.bootAllButLast()
		w.beginRollout("rolled")
		time.Sleep(simSettle)
		copied := h.running().current().list[0].File(progress.PathVersion{Path: "/app/logo"}, true)
		h.pause()
		w.settle(map[string]string{"logo": "later"})
		w.wantObstacle(h, w.planErasure("/app/logo"), "", "") // the copy is the floor of its own path
		w.endRollout(false)
		w.wantObstacle(h, w.erase("/app/logo"), erasure.Mirror, "old version of /app/logo")

		snap, err := staging.New(w.store, h.key, func() bool { return true }, nil).Files().Snapshot()
		w.must(err)
		defer snap.Close()
		if outcome, err := snap.Outcome("/app/logo", copied.Version, true); err != nil || outcome != crdtstore.OutcomeTakenBack {
			w.t.Errorf("the erased copy counts as %v, %v", outcome, err)
		}
	}, hostKind{idle: true}, hostKind{})
}

func TestG16_UnmanagedFileIsFoundBelowTheDirectoriesOfItsPath(t *testing.T) {
	withErasures(t, func(w *world) {
		w.write(map[string]string{"old/key": "deleted"})
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/app/old/key", Delete: true})
		w.bootAllButLast()
		for _, h := range w.started() {
			for _, dir := range []string{"old", "forgotten"} {
				w.must(os.Mkdir(filepath.Join(h.out(), dir), 0o700))
				w.must(os.WriteFile(filepath.Join(h.out(), dir, "key"), nil, 0o600))
				w.wantObstacle(h, w.planErasure("/app/"+dir+"/key"), erasure.SetAside, dir+"/key")
			}
			for dir, want := range map[string]int{"/app/forgotten": 1, "/app/elsewhere": 0} { // the store does not know where that path is
				got := h.running().Erasing(w.t.Context(), w.planErasure("/app/forgotten/key"), []record.Tag{w.network.PathKey(dir)})
				if len(got) != want {
					w.t.Errorf("below %s: %+v", dir, got)
				}
			}
		}
	}, hostKind{idle: true}, hostKind{idle: true, service: true}, hostKind{})
}
