package disk

import (
	"errors"
	"log/slog"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/ristretto/v2/z"

	"syncagent/internal/test/testkit"
)

// mergersRun asks badger itself.
func mergersRun(db *DB) bool {
	db.merging <- struct{}{}
	defer func() { <-db.merging }()
	mergers := *privateField[*z.Closer](reflect.ValueOf(db.badger), "closers", "compactors")
	return mergers.Ctx().Err() == nil
}

func TestMergersRunOnlyWhileThereIsWork(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	db := openTestBadger(t, t.TempDir())
	await := func(what string, ok func() bool) {
		t.Helper()
		for end := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("waited in vain until " + what)
			}
		}
	}
	await("the mergers of an idle store rest", func() bool { return !mergersRun(db) })
	if err := db.Reclaim(t.Context()); err != nil {
		t.Fatal(err)
	}
	await("they rest after Reclaim", func() bool { return !mergersRun(db) })
	const generations = 70 // about 20 tables
	for generation := range generations {
		if err := db.Commit(generationRows(generation + 1)); err != nil {
			t.Fatal(err)
		}
	}
	await("tables are merged", func() bool {
		levels := db.badger.Levels()
		return levels[len(levels)-1].NumTables > 0
	})
	await("they rest again", func() bool { return !mergersRun(db) })
	if err := errors.Join(showsGeneration(db, generations), db.Close()); err != nil {
		t.Error(err)
	}
}

// TestSlowMergeFailsPrepareCloseAlone holds that the DB keeps working after that, and after CancelClose.
func TestSlowMergeFailsPrepareCloseAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, err := openBadger(t.TempDir(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		db.merging <- struct{}{}
		if db.PrepareClose() {
			t.Error("ready to close during a merge")
		}
		<-db.merging
		if !db.PrepareClose() {
			t.Fatal("not ready to close after the merge")
		}
		db.CancelClose()
		checkRows(t, db, commitRows(t, db, 0, 1))
		if err := errors.Join(db.Reclaim(t.Context()), db.Close()); err != nil {
			t.Error(err)
		}
	})
}
