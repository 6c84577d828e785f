package crdtstore

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// restoration is what became of a backup.
type restoration struct {
	host     *node  // restored from it
	restored string // what the restore left out, as "path:reason" or "path:reason:older"
	checked  string // the same for the check
	failed   bool   // the restore returned ErrIncomplete
}

func (n *testNet) restore(name string, file []byte) restoration {
	n.t.Helper()
	read := func(do func(*BackupReader) error) (omitted string, failed bool) {
		n.t.Helper()
		b, err := ReadBackup(bytes.NewReader(file))
		if err == nil {
			err = do(b)
		}
		if err != nil && !errors.Is(err, ErrIncomplete) {
			n.t.Fatal(err)
		}
		var words []string
		for _, o := range b.Omitted {
			words = append(words, o.Path+":"+string(o.Reason)+map[bool]string{true: ":older"}[o.Older])
		}
		return strings.Join(words, " "), err != nil
	}
	var out restoration
	o := n.options(name)
	o.Dir, o.Clock = n.t.TempDir(), &offsetClock{testClock: n.clock, offset: n.offset}
	out.checked, _ = read(func(b *BackupReader) error { _, _, err := b.Check(n.t.Context()); return err })
	out.restored, out.failed = read(func(b *BackupReader) error { _, err := Restore(n.t.Context(), o, b); return err })
	out.host = n.startOn(name, nil, o.Dir)
	return out
}

// asReleased returns a backup as earlier releases made it: without what the head says of the view and of its coverage, and without notes on damage.
func asReleased(t *testing.T, file []byte) []byte {
	t.Helper()
	r, err := ReadBackup(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	r.Head.Coverage = nil
	head, err := json.Marshal(r.Head)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := &backup{w: &out, sum: sha256.New()}
	w.write([]byte(backupMagic))
	w.frame(frameHead, head)
	for _, p := range r.Policies {
		w.frame(framePolicy, p)
	}
	for {
		f, err := r.next()
		switch {
		case err != nil:
			t.Fatal(err)
		case f.kind == frameEnd:
			w.frame(frameEnd, w.sum.Sum(nil))
			return out.Bytes()
		case f.kind != frameDamaged:
			w.frame(f.kind, f.payload)
		}
	}
}

func (nd *node) batch(ops ...Op) record.Version {
	nd.t.Helper()
	v, err := nd.Write(nd.t.Context(), ops)
	if err != nil {
		nd.t.Fatal(err)
	}
	return v
}

// takeHalf takes the newest block of another node, with the first of its entries only.
func (nd *node) takeHalf(from *node) {
	nd.t.Helper()
	err := from.Missing(nd.t.Context(), nd.Vector(from.self), nd.self, func(p record.Parcel) error {
		nd.take(record.Parcel{Block: p.Block, Entries: p.Entries[:1]})
		return nil
	})
	if err != nil {
		nd.t.Fatal(err)
	}
}

func TestG15_RestoreShowsWhatTheAgentShowed(t *testing.T) {
	t.Parallel()
	cases := map[string]func(t *testing.T) (n *testNet, a *node, want string){
		"a write lacks a value that a revoked key replaced": func(t *testing.T) (*testNet, *node, string) {
			n, a, _ := overwrittenLongAgo(t)
			a.apply(n.revoking([]string{"a", "c"}))
			return n, a, "/p/y=stays "
		},
		"half of a write has arrived": func(t *testing.T) (*testNet, *node, string) {
			n, a, b, _ := three(t, 1)
			a.put("/p/crt", "old")
			b.pull(a)
			b.putLarge("/p/crt", "new", "/p/key", "new")
			a.takeHalf(b)
			return n, a, "/p/crt=old "
		},
		"both": func(t *testing.T) (*testNet, *node, string) {
			n, a, c := overwrittenLongAgo(t)
			a.apply(n.revoking([]string{"a", "c"}))
			c.putLarge("/p/crt", "new", "/p/key", "new")
			a.takeHalf(c)
			return n, a, "/p/y=stays "
		},
		"a large value is on its way": func(t *testing.T) (*testNet, *node, string) {
			n, a, b, _ := three(t, 1)
			b.putLarge("/p/large", cheapValue(1, 2), "/p/small", "new")
			a.pull(b)
			return n, a, ""
		},
		"a version of a revoked key is kept": func(t *testing.T) (*testNet, *node, string) {
			n, a, b, _ := three(t, 1)
			v := b.putLarge("/p/good", "kept", "/p/bad", "void")
			a.pull(b)
			v.Index = 0
			a.apply(n.revoking([]string{"a", "c"}, "keep "+v.String()))
			return n, a, a.tree()
		},
		"a client wrote through two hosts": func(t *testing.T) (*testNet, *node, string) {
			n, a, b, _ := three(t, 1)
			p := n.policy([]string{"a", "b", "deploy"}, "a peer", "b peer", "a /certs read", "deploy / write")
			a.apply(p)
			b.apply(p)
			for _, path := range []string{"/certs/key", "/unreadable"} {
				w, entries := clientWrite(t, n, a, "deploy", path, "v")
				for _, relay := range []*node{a, b} {
					if _, err := relay.RelayIf(t.Context(), w, entries, nil); err != nil {
						t.Fatal(err)
					}
				}
			}
			meet(a, b)
			return n, a, "/certs/key=v "
		},
		"a rollout is under way": func(t *testing.T) (*testNet, *node, string) {
			n, a, _, _ := three(t, 1)
			a.put("/p/x", "old")
			a.putLarge(record.RolloutDir("/p")+"/"+record.RolloutPlan, "plan", record.RolloutDir("/p")+"/x", "new")
			return n, a, "/p/x=old "
		},
		"a write is dated ahead": func(t *testing.T) (*testNet, *node, string) {
			n, a, b, _ := three(t, 1)
			a.put("/p/x", "now")
			b.clock.setOffset(time.Hour)
			b.put("/p/x", "ahead")
			a.pull(b)
			return n, a, "/p/x=now "
		},
	}
	for name, build := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, a, want := build(t)
			file := backupOf(t, a, "a")
			for release, file := range map[string][]byte{"this": file, "an earlier": asReleased(t, file)} {
				got := n.restore("a", file)
				if a.tree() != want || got.host.tree() != want || got.restored+got.checked != "" || got.host.Stats().Missing != a.Stats().Unready {
					t.Errorf("backup of %s release: a shows %q, the restore %q, want %q; %+v", release, a.tree(), got.host.tree(), want, got)
				}
				if got.host.Stats().ViewDigest != a.Stats().ViewDigest {
					t.Errorf("backup of %s release: the restore has another view digest", release)
				}
			}
		})
	}
}

// A host shows a value for some time after its maker has replaced the block, and for good if the maker is revoked.
func TestG15_RestoreHasValuesOfReplacedBlocks(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	b.put("/p/gone", "v")
	b.put("/p/gone", "again")
	kept := b.put("/p/kept", "good")
	a.pull(b)
	own, _ := b.loop.Own()
	mark := record.Mark{Incarnation: own.Incarnation, Seq: 3}
	a.takeBlock(b.self, record.Parcel{Block: n.signedBy("b", 7, record.HLCFromMilli(n.clock.wall+1), mark.Slot(n.id))})
	a.apply(n.revoking([]string{"a", "c"}, "keep "+kept.String()))
	n.compactAfter(8*day, a)
	got := n.restore("a", backupOf(t, a, "a"))
	if got.host.tree() != "/p/kept=good " || got.restored+got.checked != "" || got.host.BlockDigest() != a.BlockDigest() {
		t.Errorf("%+v, shows %q", got, got.host.tree())
	}
}

func TestHuntRestoreHasWhatAnOldInvitedHostWrote(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	host, policy := n.invite(10, a)
	host.apply(policy)
	for day := range 100 {
		host.put(fmt.Sprint("/day/", day), "value")
		n.clock.advance(24 * time.Hour)
		if err := host.publishHeartbeat(t.Context()); err != nil {
			t.Fatal(err)
		}
		host.settle()
		a.pull(host)
	}
	if got, want := strings.Count(n.restored(a), "value"), strings.Count(a.tree(), "value"); got != want || want != 100 {
		t.Errorf("a shows %d values, a host that is restored from its backup %d", want, got)
	}
	if got := n.restore("host", backupOf(t, a, "a")); got.host.tree() != a.tree() || got.restored+got.checked != "" {
		t.Errorf("restored on the invited host itself: %+v", got)
	}
}

// However old the backup is, a restore does not show the half of a write that the agent did not show.
func TestG15_OldBackupKeepsAWriteWhole(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.putLarge("/p/crt", "old", "/p/key", "old")
	b.pull(a)
	b.putLarge("/p/crt", "new", "/p/key", "new")
	a.takeHalf(b)
	file := backupOf(t, a, "a")
	n.clock.advance(30 * day)
	got := n.restore("a", file).host
	n.after(time.Hour, got)
	if got.tree() != a.tree() {
		t.Errorf("the restore shows %q", got.tree())
	}
}

// The digest in the head is that of a moment, and chunks are read later.
func TestG15_ValueThatArrivesDuringABackupIsNoFault(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/p/first", "v")
	b.pull(a)
	b.put("/p/second", "v")
	b.putLarge("/p/large", cheapValue(1, 2))
	a.pull(b)
	var file bytes.Buffer
	if _, err := a.Backup(t.Context(), a.self, BackupHead{}, &file, func(int64, int64) { a.fetchChunks(b) }); err != nil {
		t.Fatal(err)
	}
	for _, file := range [][]byte{file.Bytes(), asReleased(t, file.Bytes())} {
		if got := n.restore("a", file); got.restored+got.checked != "" || got.host.get("/p/large") == "-" {
			t.Errorf("%+v", got)
		}
	}
}

func TestG15_ExpiryAndRightsAreNamedAndNoError(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.policy(hosts, "* peer", "a / rw", "b /open read"))
	a.batch(Op{Path: "/open/short", Value: []byte("v"), Expires: a.AgentTime().Add(time.Hour)}, Op{Path: "/open/stays", Value: []byte("v")}, Op{Path: "/secret", Value: []byte("v")})
	file := backupOf(t, a, "a")
	n.clock.advance(2 * time.Hour)
	got := n.restore("b", file)
	if got.failed || got.restored != "/open/short:expired /secret:unreadable" || got.host.tree() != "/open/stays=v " {
		t.Errorf("%+v, shows %q", got, got.host.tree())
	}
	n.offset = -24 * time.Hour
	if got := n.restore("b", file); !got.failed || !strings.Contains(got.restored, "/open/stays:not_due") {
		t.Errorf("with a clock that is behind: %+v", got)
	}
}

func TestG15_DamageIsNamedAndCostsOnlyTheDamagedValue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, flip         string
		path               string // that the backup names
		restored, released string // left out of a backup of this release, and of an earlier one
	}{
		{"a value", "new-b", "/p/b", "/p/b:damaged", ":absent"},
		{"a value with history", "new-a", "/p/a", "/p/a:damaged:older", "/p/a:absent:older"},
		{"a chunk", "7 1", "/p/large", "/p/large:damaged", "/p/large:damaged"},
		{"a delete", "/p/deleted", "/p/deleted", "", "/p/deleted:absent:older"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n, a, _, _ := three(t, 1)
			a.putLarge("/p/a", "old", "/p/deleted", "old", "/p/replaced", "old")
			large := a.upload("/p/large", cheapValue(7, 2))
			defer large.Close()
			a.batch(Op{Path: "/p/a", Value: []byte("new-a")}, Op{Path: "/p/b", Value: []byte("new-b")}, Op{Path: "/p/deleted", Delete: true},
				Op{Path: "/p/filler", Value: make([]byte, 70<<10)}, Op{Path: "/p/large", Upload: large}, Op{Path: "/p/replaced", Value: []byte("new")})
			a.flipIn(c.flip)
			var file bytes.Buffer
			if _, err := a.Backup(t.Context(), a.self, BackupHead{}, &file, nil); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), c.path) {
				t.Fatalf("backup: %v", err)
			}
			got := n.restore("a", file.Bytes())
			if got.restored != c.restored || got.checked != strings.TrimSuffix(c.restored, ":older") || got.failed != (c.restored != "") {
				t.Errorf("%+v, want %q", got, c.restored)
			}
			if got.host.get("/p/replaced") != "new" || got.host.get("/p/deleted") != "-" {
				t.Errorf("the restore shows %q and %q", got.host.get("/p/replaced"), got.host.get("/p/deleted"))
			}
			got = n.restore("a", asReleased(t, file.Bytes()))
			if got.restored != c.released || got.checked != c.released || !got.failed || got.host.get("/p/replaced") != "new" {
				t.Errorf("of an earlier release: %+v, want %q", got, c.released)
			}
		})
	}
}

// flipIn changes a bit of a text in the file that has it.
func (nd *node) flipIn(text string) {
	nd.t.Helper()
	nd.disk.chunks.mu.Lock()
	defer nd.disk.chunks.mu.Unlock()
	for _, file := range nd.disk.chunks.files {
		if at := bytes.Index(file, []byte(text)); at >= 0 {
			file[at+1] ^= 1
			return
		}
	}
	nd.t.Fatalf("%q is in no file", text)
}

// However long a large store takes to apply a policy, a backup waits for it.
func TestG15_BackupWaitsForASlowPolicy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newTestNet(t, 1)
		a := n.start("a", nil)
		a.apply(n.openPolicy())
		for _, prefix := range []string{"/p/1", "/p/2", "/p/3"} {
			var ops []Op
			for i := range 500 {
				ops = append(ops, Op{Path: fmt.Sprint(prefix, "/", i)})
			}
			a.batch(ops...)
		}
		a.stop()
		o := n.options("a")
		o.kv, o.chunks = slowCommits{a.disk}, a.disk.chunks
		a = n.run("a", o)
		defer a.stop()
		if err := a.SetPolicy(t.Context(), n.policy(hosts, "* peer", "a / read")); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if _, err := a.Backup(t.Context(), a.self, BackupHead{}, io.Discard, nil); err != nil || time.Since(began) <= judgingWait {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

type slowCommits struct{ *memKV }

func (s slowCommits) Commit(r *disk.Rows) error {
	<-time.After(judgingWait * 2 / 5)
	return s.memKV.Commit(r)
}

// An operator moved only the directory "store" away. Its large values and writes are still in the data directory.
func TestRestoreKeepsChunksOfAnotherStore(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 7)
	backup, dir := backupOf(t, storeToBackUp(n), "a"), t.TempDir()
	if err := errors.Join(os.Mkdir(dir+"/chunks", 0o700), os.WriteFile(dir+"/chunks/only-copy", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := restoreTo(n, dir, "a", backup); err != nil {
		t.Fatal(err)
	}
	if kept, _ := filepath.Glob(dir + "/" + earlierChunks + "*/only-copy"); len(kept) != 1 {
		t.Error("the chunks that were there are gone")
	}
}
