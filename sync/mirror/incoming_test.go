package mirror

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// receivingSource is a fakeSource with large values on their way.
type receivingSource struct {
	*fakeSource

	lock     sync.Mutex
	incoming []Incoming
	asked    int
}

func (s *receivingSource) expect(values ...Incoming) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.incoming = values
}

func (s *receivingSource) Incoming(context.Context, string) ([]Incoming, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.asked++
	return slices.Clone(s.incoming), nil
}

func (s *receivingSource) Watch(ctx context.Context, prefix, cursor string, fn func(Change) error) error {
	return s.fakeSource.Watch(ctx, prefix, cursor, func(c Change) error {
		s.lock.Lock()
		c.Incoming = len(s.incoming) > 0
		s.lock.Unlock()
		return fn(c)
	})
}

// deployBench has a running mirror of a page and its script, in virtual time.
type deployBench struct {
	*bench
	source *receivingSource
	m      *Mirror
	stop   func()
}

func onEachKindOfMirror(t *testing.T, test func(*deployBench)) {
	t.Parallel()
	for name, set := range map[string]func(*Options){
		"plain": func(*Options) {},
		"swap":  func(o *Options) { o.Swap = SwapDirectory },
		"waves": func(o *Options) { o.Waves = []string{"1", "all"} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := &deployBench{bench: newBench(t), stop: func() {}}
				b.source = &receivingSource{fakeSource: b.src}
				b.opt.NoWatch = true
				b.opt.Exclude = []string{"*.dump"}
				set(&b.opt)
				b.src.write(put("/p/page", "1"), put("/p/1.js", "x"))
				b.restart()
				test(b)
			})
		})
	}
}

func (b *deployBench) restart() {
	b.stop()
	var err error
	b.m, err = New(b.source, b.opt)
	if err != nil {
		b.t.Fatal(err)
	}
	b.m.WaitNoMore()
	b.stop = b.start(b.m)
	synctest.Wait()
}

// deploy writes the small part of a second deploy, whose script is on its way.
func (b *deployBench) deploy(script Incoming) {
	script.Path = "/p/2.js"
	script.Version = record.Version{HLC: 1}
	b.source.expect(script)
	b.src.write(put("/p/page", "2"), del("/p/1.js"))
}

// after compares the state and the files when some time has passed.
func (b *deployBench) after(d time.Duration, want string) {
	b.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	got := string(b.m.Status().State)
	files := b.seen()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		got += " " + name + "=" + files[name]
	}
	if got != want {
		b.t.Fatalf("after %v: %s; want %s", d, got, want)
	}
}

func TestChangeWaitsUntilTheWatchHasReportedItsLargeFile(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{})
		b.after(2*time.Second, "syncing 1.js=x page=1")
		b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 1}, Arrived: true})
		b.after(2*time.Second, "syncing 1.js=x page=1")
		b.source.lock.Lock()
		b.source.incoming[0].Version = b.src.write(put("/p/2.js", "x"))
		b.source.lock.Unlock()
		b.after(0, "ok 2.js=x page=2")
	})
}

func TestFetchesDelayFiveSecondsInARowAndOnce(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{})
		b.after(3*time.Second, "syncing 1.js=x page=1")
		b.source.expect(Incoming{Path: "/p/3.js", Version: record.Version{HLC: 2}})
		b.src.write(put("/p/page", "3"))
		b.after(2*time.Second, "ok page=3")
		b.src.write(put("/p/page", "4"))
		b.after(0, "ok page=4")
		b.deploy(Incoming{})
		b.after(4*time.Second, "syncing page=4")
	})
}

func TestChangeWaitsWhileTheDownloadMakesProgress(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{Flowing: true})
		b.after(2*time.Minute, "syncing 1.js=x page=1")
		if !b.m.Snapshot().Filled {
			b.t.Error("the start of a service would time out")
		}
		b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 1}})
		b.after(2*time.Second, "syncing 1.js=x page=1")
		b.after(4*time.Second, "ok page=2")
	})
}

func TestFileThatIsReplacedFasterThanItIsFetchedStopsNoChange(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{Flowing: true})
		b.after(time.Minute, "syncing 1.js=x page=1")
		b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 2}, Flowing: true})
		b.after(time.Minute, "syncing 1.js=x page=1")
		b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 3}, Flowing: true})
		b.after(2*time.Second, "ok page=2")
	})
}

func TestNewValueWithATTLWaitsForNoLargeFile(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{Flowing: true})
		token := put("/p/token", "t")
		token.expires = time.Now().Add(time.Hour)
		b.src.write(token)
		b.after(10*time.Second, "syncing 1.js=x page=1 token=t")
	})
}

func TestOrdinaryChangeAsksNothingAndExcludedFileDelaysNothing(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		asked := b.source.asked
		b.src.write(put("/p/page", "2"))
		b.after(0, "ok 1.js=x page=2")
		if b.source.asked != asked {
			b.t.Error("the source was asked")
		}
		b.source.expect(Incoming{Path: "/p/db.dump", Version: record.Version{HLC: 1}, NoRoom: true})
		b.src.write(put("/p/page", "3"))
		b.after(0, "ok 1.js=x page=3")
	})
}

func TestChangeIsHeldUntilThereIsRoom(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{NoRoom: true})
		b.after(time.Minute, "held 1.js=x page=1")
		b.restart()
		b.after(time.Minute, "held 1.js=x page=1")
		if s := b.m.Status(); s.Cause != alarmcode.CauseNoRoom || s.Pending != 2 || !strings.Contains(s.LastError, "/p/2.js") {
			b.t.Errorf("status: %+v", s)
		}
		for _, path := range []string{"/p/page", "/p/1.js"} {
			if p, _ := b.m.Progress(path); p.Fault.String() != whyNoRoom || p.Next.Result != progress.ResultUnjudged {
				b.t.Errorf("%s: %+v", path, p)
			}
		}
		b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 1}})
		b.after(4*time.Second, "syncing 1.js=x page=1")
		b.source.expect()
		b.after(time.Second, "ok page=2")
	})
}

func TestSkippedLargeFileStaysSkipped(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deploy(Incoming{NoRoom: true})
		b.after(0, "held 1.js=x page=1")
		if paths := b.m.Confirm(HoldNoRoom); paths != 2 {
			b.t.Errorf("%d paths are released", paths)
		}
		b.after(0, "ok page=2")
		b.restart()
		b.src.write(put("/p/page", "3"))
		b.after(0, "ok page=3")
		b.source.expect(Incoming{Path: "/p/2.js", Version: record.Version{HLC: 2}, NoRoom: true})
		b.src.write(put("/p/page", "4"))
		b.after(0, "held page=3")
	})
}

func TestDutiesWaitForNoLargeFile(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.src.write(put("/p/grant", "x").until(time.Now().Add(time.Minute)), put("/p/key", "x"))
		b.after(0, "ok 1.js=x grant=x key=x page=1")
		b.deploy(Incoming{NoRoom: true})
		b.src.write(del("/p/grant"))
		b.src.writeFor(Revoked, del("/p/key"))
		b.after(0, "held 1.js=x grant=x page=1")
		b.after(time.Minute, "held 1.js=x page=1")
		b.write("page", "edited")
		b.after(2*time.Minute, "held 1.js=x page=1")
	})
}

func TestRefillWaitsForNoLargeFile(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.stop()
		b.src.keepsDeleted = true
		b.deploy(Incoming{NoRoom: true})
		if err := os.RemoveAll(b.dir); err != nil {
			b.t.Fatal(err)
		}
		b.restart()
		b.after(time.Second, "held 1.js=x page=1")
	})
}

func TestRemovalsAreCountedWithTheLargeFilesThatReplaceThem(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		var old, deletes, next []op
		for i := range 21 {
			old = append(old, put(fmt.Sprint("/p/old", i), "x"))
			deletes = append(deletes, del(fmt.Sprint("/p/old", i)))
			next = append(next, put(fmt.Sprint("/p/new", i), "x"))
		}
		b.src.write(old...)
		synctest.Wait()
		b.source.expect(Incoming{Path: "/p/new0", Version: record.Version{HLC: 1}})
		b.src.write(deletes...)
		synctest.Wait()
		b.source.expect()
		b.src.write(next...)
		synctest.Wait()
		if s := b.m.Status(); s.State != StateOK || s.Files != 23 {
			b.t.Errorf("status: %+v", s)
		}
	})
}

func TestLastFilesWaitForTheLargeFileThatReplacesThem(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		archive := Incoming{Path: "/p/2.tar", Version: record.Version{HLC: 1}}
		heldFor := func(want string) {
			b.t.Helper()
			b.after(time.Minute, "held 1.js=x page=1")
			if got := b.m.Status().Cause; got != want {
				b.t.Errorf("the cause is %s, want %s", got, want)
			}
		}
		b.source.expect(archive)
		b.src.write(del("/p/page"), del("/p/1.js"))
		b.after(2*time.Second, "syncing 1.js=x page=1")
		archive.NoRoom = true
		b.source.expect(archive)
		heldFor(alarmcode.CauseNoRoom)
		b.m.Confirm(HoldNoRoom)
		heldFor(alarmcode.CauseRemovals)
		b.source.expect()
		b.src.write(put("/p/2.tar", "x"))
		b.after(0, "ok 2.tar=x")
	})
}

func TestDirectoryEmptiedWithoutRoomDeletesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &deployBench{bench: pushBench(t, ModeBoth), stop: func() {}}
		b.source = &receivingSource{fakeSource: b.src}
		b.opt.NoWatch = true
		b.src.write(put("/p/page", "1"), put("/p/1.js", "x"), put("/p/a", "x"), put("/p/b", "x"))
		b.restart()
		b.deploy(Incoming{NoRoom: true})
		b.after(time.Minute, "held 1.js=x a=x b=x page=1")
		for name := range b.seen() {
			must(t, os.Remove(b.path(name)))
		}
		b.after(10*time.Minute, "held")
		b.source.expect()
		b.src.write(put("/p/2.js", "x"))
		b.after(time.Minute, "held 2.js=x page=2")
		b.expectSource(map[string]string{"2.js": "x", "page": "2", "a": "x", "b": "x"})
		b.m.Confirm(HoldRemovals)
		b.after(time.Minute, "ok 2.js=x page=2")
		b.expectSource(map[string]string{"2.js": "x", "page": "2"})
	})
}

func TestDirectoryEmptiedWithoutRoomKeepsTheOnlyUnchangedValue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &deployBench{bench: pushBench(t, ModeBoth), stop: func() {}}
		b.source = &receivingSource{fakeSource: b.src}
		b.opt.NoWatch = true
		b.src.write(put("/p/page", "1"), put("/p/1.js", "x"), put("/p/a", "x"))
		b.restart()
		b.deploy(Incoming{NoRoom: true})
		b.after(time.Minute, "held 1.js=x a=x page=1")
		for name := range b.seen() {
			must(t, os.Remove(b.path(name)))
		}
		b.after(10*time.Minute, "held")
		b.source.expect()
		b.src.write(put("/p/2.js", "x"))
		b.after(time.Minute, "held 2.js=x page=2")
		b.expectSource(map[string]string{"2.js": "x", "page": "2", "a": "x"})
	})
}
