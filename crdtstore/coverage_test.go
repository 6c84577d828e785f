package crdtstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func readBackup(t *testing.T, file []byte) *BackupReader {
	t.Helper()
	b, err := ReadBackup(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestG15_BackupRecordsWhatItsMakerMayNotRead(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	policy := n.policy(hosts, "* peer", "a / rw", "b /app/web read", "b /app/web/inner read", "b /own/b read", "b /own/gone write")
	a.apply(policy)
	b.apply(policy)
	a.putLarge("/app/web/conf", "c", "/app/db/password", "old", "/own/b/x", "x", "/own/gone", "x", "/top", "t")
	a.put("/app/db/password", "new")
	b.pull(a)
	b.batch(Op{Path: "/own/gone", Delete: true})

	c := readBackup(t, backupOf(t, b, "b")).Head.Coverage
	if !slices.Equal(c.Prefixes, []string{"/app/web", "/own/b"}) || !slices.Equal(c.FullReaders, []string{"a"}) || c.Withheld["/"] != 2 || c.Lacking != 0 {
		t.Errorf("%+v", c)
	}
	for prefix, want := range map[string]bool{
		"/": true, "/app": true, "/app/db": true, "/app/webs": true, "/nothing": true, "/app/web": false, "/app/web/x": false, "/own": false,
	} {
		if c.Withholds(prefix) != want {
			t.Errorf("%s is withheld: %t, want %t", prefix, !want, want)
		}
	}
	if c := readBackup(t, backupOf(t, a, "a")).Head.Coverage; c.Narrow || c.Withholds("/") {
		t.Errorf("with all rights: %+v", c)
	}
	if c := readBackup(t, asReleased(t, backupOf(t, b, "b"))).Head.Coverage; c.Withholds("/") || c.Lacks(n.id, "/") {
		t.Errorf("of an earlier release: %+v", c)
	}
}

func TestG15_BackupRecordsWhatHasNotArrived(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.putLarge("/p/crt", "old", "/whole/x", "x")
	b.pull(a)
	b.putLarge("/p/crt", "new", "/q/key", "new")
	a.takeHalf(b)
	c := readBackup(t, backupOf(t, a, "a")).Head.Coverage
	if c.Lacking != 2 || !slices.Equal(c.LackingSome, []string{"/p/crt"}) {
		t.Errorf("%+v", c)
	}
	for prefix, want := range map[string]bool{"/": true, "/p": true, "/q": true, "/q/key": true, "/q/other": false, "/whole": false} {
		if c.Lacks(n.id, prefix) != want {
			t.Errorf("%s is lacking: %t, want %t", prefix, !want, want)
		}
	}
	a.putLarge("/p/crt", "again", "/q/key", "again")
	if c := readBackup(t, backupOf(t, a, "a")).Head.Coverage; c.Lacking != 0 {
		t.Errorf("after the paths were written again: %+v", c)
	}
}

// In a busy network some value is always on its way. Only those count that were awaited when the backup began.
func TestG15_BackupWaitsForWhatIsOnItsWay(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, a, b, c := three(t, 1)
		defer a.stop()
		defer b.stop()
		defer c.stop()
		a.options.BackupWait = 5 * time.Second
		b.putLarge("/p/crt", "new", "/p/key", "new")
		a.takeHalf(b)
		lacking := func() int64 {
			head, err := a.Backup(t.Context(), a.self, BackupHead{}, io.Discard, nil)
			if err != nil {
				t.Error(err)
				return -1
			}
			return head.Coverage.Lacking
		}
		if got := lacking(); got != 2 {
			t.Errorf("nothing arrives, and the backup lacks %d paths", got)
		}
		result := make(chan int64)
		go func() { result <- lacking() }()
		<-time.After(time.Second)
		c.putLarge("/later/1", "v", "/later/2", "v")
		a.takeHalf(c)
		b.putLarge("/p/crt", "newer", "/p/key", "newer")
		a.pull(b)
		if got := <-result; got != 0 {
			t.Errorf("all has arrived that was awaited at first, and the backup lacks %d paths", got)
		}
	})
}

func TestG15_RestoreThatWouldDropValuesWritesNothing(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.policy(hosts, "* peer", "a / rw", "b /open read"))
	a.batch(Op{Path: "/open/x", Value: []byte("v")}, Op{Path: "/secret", Value: []byte("v"), Expires: a.AgentTime().Add(time.Hour)})
	file := backupOf(t, a, "a")
	o := n.options("b")
	o.Dir, o.Clock = t.TempDir(), &offsetClock{testClock: n.clock}
	restore := func() error {
		b := readBackup(t, file)
		b.DropNothing = true
		_, err := Restore(t.Context(), o, b)
		return err
	}
	err := restore()
	if left, _ := os.ReadDir(o.Dir); !errors.Is(err, ErrWouldDrop) || len(left) > 0 {
		t.Errorf("%v, and the directory has %v", err, left)
	}
	n.clock.advance(2 * time.Hour)
	if err := restore(); err != nil {
		t.Errorf("the value has expired: %v", err)
	}
}

func TestG15_UnpackedBackupShowsAllWithoutAKey(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := storeToBackUp(n)
	file := backupOf(t, a, "a")
	for release, file := range map[string][]byte{"this": file, "an earlier": asReleased(t, file)} {
		s, err := Unpack(t.Context(), Options{Dir: t.TempDir(), Network: n.id, Clock: &offsetClock{testClock: n.clock}}, readBackup(t, file))
		if err != nil {
			t.Fatal(err)
		}
		if s.Stats().ViewDigest != a.Stats().ViewDigest {
			t.Errorf("a backup of %s release shows %d values of %d", release, s.Stats().Entries, a.Stats().Entries)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}
