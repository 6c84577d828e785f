package mirror

import (
	"maps"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

const bothHeld = "held 1.js=x page=1"

// deleteAll deletes both values, and lets some time pass.
func (b *deployBench) deleteAll(d time.Duration) {
	b.t.Helper()
	b.src.clock = true
	b.src.write(del("/p/page"), del("/p/1.js"))
	b.after(d, bothHeld)
}

func TestLastFilesGoWithAnImportWithinAMinute(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deleteAll(59 * time.Second)
		b.src.write(put("/p/page", "1"), put("/p/1.js", "x"))
		b.after(0, "ok 1.js=x page=1")
		b.deleteAll(59 * time.Second) // each hold has its own minute
		b.src.write(put("/p/new", "2"))
		b.after(0, "ok new=2")
	})
}

func TestLastFilesGoWithAnImportThatAStoppedMirrorMissed(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deleteAll(time.Second)
		b.stop()
		b.src.write(put("/p/new", "2"))
		time.Sleep(time.Hour)
		b.restart()
		b.after(0, "ok new=2")
	})
}

func TestLastFilesGoWithALargeFileThatIsSlow(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deleteAll(time.Second)
		b.source.expect(Incoming{Path: "/p/2.tar", Version: b.src.write(put("/elsewhere", "x"))})
		b.after(5*time.Minute, bothHeld)
		b.source.expect()
		b.src.write(put("/p/2.tar", "x"))
		b.after(0, "ok 2.tar=x")
	})
}

func TestOnlyFileOfADirectoryGoes(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.src.write(del("/p/1.js"))
		b.after(0, "ok page=1")
		b.stop()
		b.src.write(del("/p/page"))
		b.restart()
		b.after(0, "ok")
	})
}

func TestOnlyFileStaysHeldAfterAnUpgradeUntilItIsReplaced(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.src.write(del("/p/1.js"))
		b.after(0, "ok page=1")
		b.stop()
		b.src.write(del("/p/page"))
		must(b.t, b.m.state().RemoveFile(onlyHeldFile))
		for range 2 {
			b.restart()
			b.after(5*time.Minute, "held page=1")
		}
		b.src.write(put("/p/new", "2"))
		b.after(0, "ok new=2")
		b.src.write(del("/p/new"))
		b.after(0, "ok")
	})
}

func TestLastFilesGoIfNobodyDeletedThem(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.src.writeFor(Revoked, del("/p/page"), del("/p/1.js"))
		time.Sleep(5 * time.Minute)
		b.src.write(put("/p/a", "2"), put("/p/b", "2"))
		b.after(0, "ok a=2 b=2")
		b.src.writeFor(Expired, del("/p/a"), del("/p/b"))
		b.after(0, "ok")
	})
}

func TestHeldFileGoesWhenItsAuthorIsRevoked(t *testing.T) {
	for _, later := range []time.Duration{time.Second, 2 * time.Minute} {
		t.Run(later.String(), func(t *testing.T) {
			onEachKindOfMirror(t, func(b *deployBench) {
				b.deleteAll(later)
				b.src.revokeDeleted("/p/1.js")
				b.after(0, "held page=1")
				b.restart()
				b.after(5*time.Minute, "held page=1")
			})
		})
	}
}

func TestRevocationThatUncoversAnOldDeleteIsHeld(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.stop()
		b.src.write(del("/p/page"), del("/p/1.js"))
		old := maps.Clone(b.src.deletes)
		b.src.write(put("/p/page", "1"), put("/p/1.js", "x"))
		b.restart()
		b.after(0, "ok 1.js=x page=1")
		b.stop()
		b.src.writeFor(Revoked, del("/p/page"), del("/p/1.js"))
		b.src.deletes = old
		b.restart()
		b.after(0, bothHeld)
	})
}

func TestLastFilesOfAPublisherGoAfterALongBuild(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must lie in the past
			b := &deployBench{bench: pushBench(t, mode), stop: func() {}}
			b.source = &receivingSource{fakeSource: b.src}
			b.opt.NoWatch = true
			b.write("a", "1")
			b.write("b", "1")
			b.restart()
			b.after(time.Minute, "ok a=1 b=1")
			must(t, os.Remove(b.path("a")))
			must(t, os.Remove(b.path("b")))
			b.after(5*time.Minute, "held")
			b.write("new", "2")
			time.Sleep(3 * time.Minute)
			b.expectSource(map[string]string{"new": "2"})
		})
	}
}

func TestLastFilesStayAfterAMinute(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deleteAll(time.Minute)
		b.src.write(put("/p/new", "2"))
		b.after(0, "held 1.js=x new=2 page=1")
		b.restart()
		b.src.write(put("/p/page", "2"))
		b.after(2*time.Minute, "held 1.js=x new=2 page=2")
		b.m.Confirm(HoldRemovals)
		b.after(0, "ok new=2 page=2")
	})
}

func TestLastFilesStayIfTheMinuteSpansRestarts(t *testing.T) {
	onEachKindOfMirror(t, func(b *deployBench) {
		b.deleteAll(40 * time.Second)
		b.restart()
		b.stop()
		time.Sleep(40 * time.Second)
		b.src.write(put("/p/new", "2"))
		steps, _, err := b.m.Preview(b.t.Context())
		if err != nil || len(steps) != 3 || steps[0].Verb != Hold {
			b.t.Errorf("the preview: %v, %v", steps, err)
		}
		b.restart()
		b.after(0, "held 1.js=x new=2 page=1")
	})
}
