package hostlock

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/sys/statefile"
)

func TestG17_SecondHostWaitsUntilTheFirstIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		web1.mustGet()
		if answer := web2.mustWait("web1 blocks the restart lock /locks/db: it has held it since"); !answer.GetBlocked() {
			t.Errorf("got %v, which does not say that another host blocks the lock", answer)
		}
		web1.request(apiv1.LockRequest_NEED_DONE)
		web2.mustGet()
	})
}

func TestG17_SilentHostBlocksUntilItAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		web2.stop()
		web1.mustWait("web2 blocks the restart lock /locks/db: it has not answered since " + time.Now().UTC().Format(time.RFC3339))
		web2.start()
		web1.mustGet()
	})
}

func TestG17_CrashKeepsTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		before := web1.mustGet()
		web1.stop()
		web1.start()
		web2.mustWait("it has held it since")
		if after := web1.mustGet(); after.GetGrant() != before.GetGrant() {
			t.Errorf("got %v after the crash, and %v before it", after, before)
		}
	})
}

func TestG17_HostsThatRegisterTogetherMeetFirst(t *testing.T) {
	// The values take less time than one call of meet waits for them, and more.
	for _, delay := range []time.Duration{time.Second, 2 * meetTime} {
		synctest.Test(t, func(t *testing.T) {
			web1, web2 := newCluster(t, delay)
			web1.start()
			web2.start()
			var first, second *apiv1.LockAnswer
			var both sync.WaitGroup
			both.Go(func() { first = web1.want() })
			both.Go(func() { second = web2.want() })
			both.Wait()
			if first.GetGranted() == second.GetGranted() {
				t.Errorf("with a delay of %s, got %v and %v; want one grant", delay, first, second)
			}
		})
	}
}

func TestG17_HostDoesNotRegisterWithoutItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, _ := newCluster(t, 0)
		web1.file = filepath.Join(t.TempDir(), "missing", "locks.json")
		web1.start()
		web1.mustWait("it cannot record the lock")
		if value := web1.value(); value != "" {
			t.Errorf("the host has written %q, and would not delete that after a crash", value)
		}
		if err := os.Mkdir(filepath.Dir(web1.file), 0o700); err != nil {
			t.Fatal(err)
		}
		web1.mustGet()
	})
}

func TestG17_HolderWhoseValueIsRemovedStillBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		before := web1.mustGet()
		web1.commit(operator, crdtstore.Op{Path: web1.path(), Delete: true})
		time.Sleep(2 * roundIdle)
		web2.mustWait("it has restarted without the lock")
		if after := web1.mustGet(); after.GetGrant() == before.GetGrant() {
			t.Error("the grant has kept its name, so the mirror would not repeat its check")
		}
	})
}

func TestG17_HolderDoesNotVouchForARestoredValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, _ := startCluster(t)
		web1.mustGet()
		time.Sleep(time.Second)
		restored := web1.commit(web1.key, crdtstore.Op{Path: web1.path(), Value: []byte("idle")})
		if web1.locks.VouchesFor(web1.path(), restored) {
			t.Error("the holder vouches for a value that says idle")
		}
		time.Sleep(time.Millisecond)
		if web1.value() != "holds" || !web1.locks.VouchesFor(web1.path(), web1.VersionAt(web1.path())) {
			t.Errorf("the holder has not repaired its value at once: %q", web1.value())
		}
	})
}

func TestG17_MarkedHostBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, _ := startCluster(t)
		mark := testLock + "/web2/maintenance"
		web1.commit(operator, crdtstore.Op{Path: mark, Value: []byte("yes")})
		time.Sleep(time.Second)
		web1.mustWait("it has been marked as down")
		web1.commit(operator, crdtstore.Op{Path: mark, Delete: true})
		web1.mustGet()
	})
}

func TestHostWithoutRightsWaitsAndRaisesAnAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, _ := newCluster(t, 0)
		web1.allow("web2")
		web1.start()
		answer := web1.mustWait("the policy does not let it take part")
		web1.change(func() {
			if web1.denied[testLock] != reasons.Of(answer.GetReason()) {
				t.Errorf("the alarms are %q", web1.denied)
			}
		})
		web1.allow("*")
		web1.mustGet()
	})
}

func TestHostThatLosesItsMirrorBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		web1.mustGet()
		web1.stop()
		web1.mirrors = nil
		web1.start()
		time.Sleep(2 * wishKept)
		web1.stop()
		web2.mustGet()
	})
}

func TestHostWithoutLocksWaitsForAChangeOfItsMirrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, _ := newCluster(t, 10*time.Millisecond)
		web1.mirrors = nil
		web1.start()
		time.Sleep(time.Minute)
		web1.change(func() {
			if web1.follows != 1 {
				t.Errorf("it has asked for its mirrors %d times", web1.follows)
			}
			web1.mirrors = []Mirror{{Dir: testDir, Lock: testLock}}
		})
		web1.locks.MirrorsChanged.Notify()
		synctest.Wait()
		if web1.locks.isEmpty() {
			t.Error("it lacks the lock of its new mirror")
		}
	})
}

func TestHostThatLeavesWritesNoValueUntilItStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, _ := startCluster(t)
		stay, err := web1.locks.Leave(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		web1.mustWait("it has left")
		if value := web1.value(); value != "" {
			t.Errorf("the host has left, and has the value %q", value)
		}
		stay()
		web1.mustGet()
	})
}

func TestStatusNamesTheHostThatWouldBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web1, web2 := startCluster(t)
		requireNote := func(h *host, want string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			got := h.locks.Note(&apiv1.Mirror{Dir: testDir, RestartLock: testLock})
			if !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s has the note %q, want %q", h.name, got, want)
			}
		}
		web1.mustGet()
		requireNote(web1, "this host has held the restart lock /locks/db since 2000-01-01T00:00:05Z")
		requireNote(web2, "web1 blocks the restart lock /locks/db: it has held it")
		web1.request(apiv1.LockRequest_NEED_DONE)
		requireNote(web2, "")
		web1.stop()
		requireNote(web2, "")
		web2.locks.Watch(testLock, time.Minute)
		requireNote(web2, "it has not answered")
	})
}

func TestFileOfAnEarlierReleaseIsReadAndWrittenAlike(t *testing.T) {
	const text = `{"/locks/db":[{"dir":"/etc/db","journal":"j1","holds":true,"grant":"G1"},` +
		`{"dir":"/var/services","trial":true,"forced":true,"skips":true,"grant":"G2"}],"/locks/unused":[]}`
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "locks.json")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		b := startLedger(file)
		b.file, b.unsaved = statefile.At[savedLocks](file+".again"), true
		if err := b.save(); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(b.file.Name()); err != nil || string(got) != text {
			t.Errorf("got %s, %v", got, err)
		}
	})
}
