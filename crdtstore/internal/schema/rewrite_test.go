package schema

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/crdtstore/disk"
)

// rewritable returns a database with an identity row and the row mq.
func rewritable(t *testing.T, dir string) *Rewritable {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	db, err := Open(dir, log)
	if err != nil {
		t.Fatal(err)
	}
	r := NewRewritable(db, dir, log, func() func() { return func() {} })
	t.Cleanup(func() {
		if err := r.Close(); err != nil && !errors.Is(err, ErrNotReopened) {
			t.Error(err)
		}
	})
	rows := disk.NewRows()
	rows.Set(IdentityKey, []byte("identity"))
	rows.Set(RewriteKey, nil)
	if err := r.Commit(rows); err != nil {
		t.Fatal(err)
	}
	return r
}

func has(t *testing.T, db DB, key []byte) bool {
	t.Helper()
	v := db.View()
	defer v.Close()
	_, ok, err := v.Get(key)
	if err != nil {
		t.Error(err)
	}
	return ok
}

func rewriteOnce(ctx context.Context, r *Rewritable, stillDue bool) error {
	if err := r.Prepare(); err != nil {
		return err
	}
	return errors.Join(r.Rewrite(ctx, stillDue), r.Tidy())
}

func wantOnlyStore(t *testing.T, dir string) {
	t.Helper()
	if names, _ := filepath.Glob(dir + "*"); len(names) != 1 {
		t.Errorf("the data directory has %v", names)
	}
}

func TestRewriteKeepsItsRequestOnlyIfStillDue(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	r := rewritable(t, dir)
	for _, stillDue := range []bool{true, false} {
		if err := rewriteOnce(t.Context(), r, stillDue); err != nil {
			t.Fatal(err)
		}
		if !has(t, r, IdentityKey) || has(t, r, RewriteKey) != stillDue {
			t.Errorf("still due: %v, but the copy has other rows", stillDue)
		}
		wantOnlyStore(t, dir)
	}
}

func TestOpenViewEndsTheRewriteAndHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "store")
		r := rewritable(t, dir)
		outer := r.View()
		ctx, stop := context.WithCancel(t.Context())
		var nested sync.WaitGroup
		nested.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				began := time.Now()
				has(t, r, IdentityKey)
				if waited := time.Since(began); waited > holdBack {
					t.Errorf("a view inside a view waited for %s", waited)
				}
			}
		})
		if err := rewriteOnce(ctx, r, false); !errors.Is(err, ErrBusy) {
			t.Errorf("with an open view: %v", err)
		}
		wantOnlyStore(t, dir)
		if _, due, err := outer.Get(RewriteKey); !due || err != nil {
			t.Errorf("the view has lost its rows: %v", err)
		}
		time.AfterFunc(2*time.Second, outer.Close)
		if err := rewriteOnce(ctx, r, false); err != nil {
			t.Errorf("with a view that ends in time: %v", err)
		}
		stop()
		nested.Wait()
	})
}

func TestAwaitUsersWaitsOnlyForThoseOfItsMoment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := rewritable(t, filepath.Join(t.TempDir(), "store"))
		began, later := time.Now(), make(chan disk.View, 1)
		time.AfterFunc(time.Second, func() { later <- r.View() })
		time.AfterFunc(3*time.Second, r.View().Close)
		if err := r.AwaitUsers(t.Context()); err != nil || time.Since(began) != 3*time.Second {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		(<-later).Close()
	})
}

func TestRewriteRefusesWhatItWouldHarm(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(dir string) error{
		"symbolic link": func(dir string) error { return os.Symlink(t.TempDir(), dir) },
		"damaged":       func(dir string) error { return os.Mkdir(dir, 0o700) },
	} {
		dir := filepath.Join(t.TempDir(), "store")
		if err := prepare(dir); err != nil {
			t.Fatal(err)
		}
		r := rewritable(t, dir)
		if err := MarkDamaged(dir, errors.New("a test says so")); err != nil {
			t.Fatal(err)
		}
		if err := rewriteOnce(t.Context(), r, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
		if !has(t, r, RewriteKey) || !exists(filepath.Join(dir, DamagedFile)) {
			t.Errorf("%s: the database was replaced", want)
		}
		wantOnlyStore(t, dir)
	}
}

func TestUsersGetErrorsIfTheCopyCannotBeOpened(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	r := rewritable(t, dir)
	r.step = func() func() { // a copy that is marked as damaged does not open
		return func() { _ = MarkDamaged(dir+scrubNew, errors.New("a test says so")) }
	}
	if err := rewriteOnce(t.Context(), r, false); !errors.Is(err, ErrNotReopened) {
		t.Fatal(err)
	}
	v := r.View()
	defer v.Close()
	_, _, read := v.Get(IdentityKey)
	for _, err := range []error{read, v.Scan(nil, nil, false, nil), r.Commit(disk.NewRows()), r.Sync(), r.Close()} {
		if !errors.Is(err, ErrNotReopened) {
			t.Errorf("got %v", err)
		}
	}
}
