package source

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"syncagent/acl"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// ownStore starts the store of an agent that is alone in its network. It returns the Source of the agent's own mirrors, and the store
// itself. Rules are lines of the policy, in which the agent is called "me". Without rules there is no policy.
func ownStore(t *testing.T, rules string) (Source, *crdtstore.Store) {
	t.Helper()
	return ownStoreIn(t, t.TempDir(), rules)
}

// ownStoreIn is ownStore with the store's files in dir.
func ownStoreIn(t *testing.T, dir, rules string) (Source, *crdtstore.Store) {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	network, self := record.NetworkID{1}, record.KeyOf(key)
	store, err := crdtstore.Open(crdtstore.Options{Dir: dir, Network: network, Key: key, Admins: []record.PublicKey{self}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- store.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended; _ = store.Close() })
	if rules != "" {
		policy := fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial 1\nidentity me %s\nme peer\n%s\n", network, self, rules)
		if err := store.SetPolicy(t.Context(), acl.Sign(policy, network, key)); err != nil {
			t.Fatal(err)
		}
	}
	return InAgent(staging.New(store, self, func() bool { return true }, nil).Files()), store
}

// write makes one write to the store, which must succeed.
func write(t *testing.T, store *crdtstore.Store, ops ...crdtstore.Op) record.Version {
	t.Helper()
	v, err := store.Write(t.Context(), ops)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// A mirror gets the files of a write as they were, whatever has become of their paths since.
func TestFetchOfWhatIsNotShownAnyMore(t *testing.T) {
	s, store := ownStore(t, "me / rw")
	first, err := store.Write(t.Context(), []crdtstore.Op{{Path: "/p/cert", Value: []byte("1")}, {Path: "/p/key", Value: []byte("1")}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := store.Write(t.Context(), []crdtstore.Op{{Path: "/p/cert", Value: []byte("2")}, {Path: "/p/key", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	second := first
	second.Index = 1
	got := map[string]string{}
	err = s.Fetch(t.Context(), map[string]record.Version{"/p/cert": first, "/p/key": second, "/p/none": first}, func(f mirror.File, r io.Reader) error {
		text, err := io.ReadAll(r)
		got[f.Path] = string(text) + " of " + f.Version.String()
		return err
	})
	if err != nil || len(got) != 2 || got["/p/cert"] != "1 of "+first.String() || got["/p/key"] != "1 of "+second.String() {
		t.Errorf("%v, %v", got, err)
	}
}

// The API denies a read of a forbidden path. The agent's own mirrors get an empty list instead, and then ask why their files are missing.
func TestAgentIsNotDeniedWhatItMayNotRead(t *testing.T) {
	for rules, want := range map[string]mirror.Absence{"": mirror.Late, "me /other rw": mirror.Withdrawn} {
		s, _ := ownStore(t, rules)
		if _, err := s.List(t.Context(), "/p", func(f mirror.File) error { return fmt.Errorf("listed %s", f.Path) }); err != nil {
			t.Errorf("%q: List: %v", rules, err)
		}
		got, err := s.Absences(t.Context(), map[string]record.Version{"/p/a": {HLC: 1}})
		if err != nil || got["/p/a"] != want {
			t.Errorf("%q: Absences = %v, %v, want %v", rules, got, err, want)
		}
		_, err = s.View(t.Context(), func(r template.Reader) error {
			_, there, err := r.Get("/p/a")
			if there {
				t.Errorf("%q: there is a value", rules)
			}
			return err
		})
		if err != nil {
			t.Errorf("%q: View: %v", rules, err)
		}
	}
}

func TestAbsencesSayWhyFilesAreGone(t *testing.T) {
	s, store := ownStore(t, "me / rw")
	deleted := write(t, store, crdtstore.Op{Path: "/p/deleted", Value: []byte("1")})
	write(t, store, crdtstore.Op{Path: "/p/deleted", Delete: true})
	confirmed := write(t, store, crdtstore.Op{Path: "/p/confirmed", Value: []byte("1")})
	by := write(t, store, crdtstore.Op{Path: "/p/confirmed", Delete: true})
	write(t, store, crdtstore.Op{Path: record.Confirmation("/p/confirmed", by), Delete: true})
	expired := write(t, store, crdtstore.Op{Path: "/p/expired", Value: []byte("1"), Expires: time.Now().Add(500 * time.Millisecond)})
	write(t, store, crdtstore.Op{Path: "/p/expired", Value: []byte("2")})
	for path, marker := range map[string]func(string, record.Version) string{"/p/put": record.Confirmation, "/p/delete": record.Acceptance} {
		write(t, store, crdtstore.Op{Path: path, Value: []byte("1")})
		by := write(t, store, crdtstore.Op{Path: path, Delete: path == "/p/delete"})
		write(t, store, crdtstore.Op{Path: marker(path, by), Delete: true})
	}
	time.Sleep(time.Until(expired.HLC.Time().Add(600 * time.Millisecond))) // until /p/expired has expired
	got, err := s.Absences(t.Context(), map[string]record.Version{"/p/expired": expired, "/p/put": {}, "/p/delete": deleted, "/p/deleted": deleted, "/p/confirmed": confirmed, "/p/late": by, "/p/never": {}})
	want := map[string]mirror.Absence{"/p/confirmed": mirror.Confirmed, "/p/late": mirror.Late, "/p/never": mirror.Never,
		"/p/expired": mirror.Expired, "/p/put": mirror.Accepted, "/p/delete": mirror.Accepted}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("Absences = %v, %v, want %v", got, err, want)
	}
}

// A template of the agent is rendered once, from one state, even if its values change during every rendering.
func TestG5_TemplateOfTheAgentReadsOneState(t *testing.T) {
	s, store := ownStore(t, "me / rw")
	large := strings.Repeat("x", record.MaxInlineValue+1)
	if _, err := s.Write(t.Context(), []mirror.Edit{{Path: "/p/large", Content: strings.NewReader(large)}}); err != nil {
		t.Fatal(err)
	}
	write(t, store, crdtstore.Op{Path: "/p/a", Value: []byte("old")})
	renderings, got := 0, map[string]string{}
	_, err := s.View(t.Context(), func(r template.Reader) error {
		renderings++
		write(t, store, crdtstore.Op{Path: "/p/a", Value: []byte("new")}, crdtstore.Op{Path: "/p/b", Value: []byte("new")})
		if v, there, err := r.Get("/p/b"); there || err != nil {
			t.Errorf("Get = %v, %v", v, err)
		}
		return r.List("/p", true, func(v template.Value) error { got[v.Path] = v.Text; return nil })
	})
	if err != nil || renderings != 1 || !maps.Equal(got, map[string]string{"/p/a": "old", "/p/large": large}) {
		t.Errorf("%d renderings saw %.20q: %v", renderings, got, err)
	}
}

// A watch numbers the states of the store. By these numbers the mirrors of an agent know that all of them have the files of a write.
func TestG9_WatchOfTheAgentNumbersItsStates(t *testing.T) {
	s, store := ownStore(t, "me / rw")
	cursor, err := s.List(t.Context(), "/p", func(mirror.File) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	write(t, store, crdtstore.Op{Path: "/elsewhere", Value: []byte("1")})
	snap, err := store.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err = s.Watch(ctx, "/p", cursor, func(c mirror.Change) error {
		if c.Reached == 0 {
			t.Errorf("%+v has no number", c)
		}
		if c.Reached == 0 || c.Reached == snap.Number() {
			cancel()
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Watch = %v", err)
	}
}

func TestWriteReturnsTheErrorsOfASink(t *testing.T) {
	s, store := ownStore(t, "me /p rw")
	write(t, store, crdtstore.Op{Path: "/p/a", Value: []byte("1")})
	unread := errors.New("the file cannot be read")
	for want, edit := range map[error]mirror.Edit{
		mirror.ErrConflict: {Path: "/p/a", Value: []byte("2")},
		mirror.ErrRefused:  {Path: "/other", Value: []byte("2")},
		unread:             {Path: "/p/b", Content: iotest.ErrReader(unread)},
	} {
		_, err := s.Write(t.Context(), []mirror.Edit{edit})
		if !errors.Is(err, want) || errors.Is(err, unread) && errors.Is(err, mirror.ErrRefused) {
			t.Errorf("%s: Write = %v, want %v", edit.Path, err, want)
		}
	}
}

// A mirror that has seen nothing at a path must not delete what another host has written there since.
func TestDeleteOfNothingLeavesANewValue(t *testing.T) {
	s, store := ownStore(t, "me / rw")
	write(t, store, crdtstore.Op{Path: "/p/a", Value: []byte("new")})
	if _, err := s.Write(t.Context(), []mirror.Edit{{Path: "/p/a", Delete: true}}); !errors.Is(err, mirror.ErrConflict) {
		t.Errorf("Write = %v", err)
	}
}

func TestUnreadableValueBlocksNoOther(t *testing.T) {
	dir := t.TempDir()
	s, store := ownStoreIn(t, dir, "me / rw")
	write(t, store, crdtstore.Op{Path: "/p/in-a-file", Value: make([]byte, 100<<10)})
	write(t, store, crdtstore.Op{Path: "/p/in-a-row", Value: []byte("1")})
	files, err := filepath.Glob(filepath.Join(dir, "chunks", "*", "*"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	if err := errors.Join(os.Remove(files[0]), os.Mkdir(files[0], 0o700)); err != nil { // not even root can read that
		t.Fatal(err)
	}
	readable := map[string]bool{}
	err = s.Fetch(t.Context(), map[string]record.Version{"/p/in-a-file": {}, "/p/in-a-row": {}}, func(f mirror.File, r io.Reader) error {
		_, err := io.ReadAll(r)
		readable[f.Path] = err == nil
		return nil
	})
	if err != nil || !maps.Equal(readable, map[string]bool{"/p/in-a-file": false, "/p/in-a-row": true}) {
		t.Errorf("%v, %v", readable, err)
	}
}
