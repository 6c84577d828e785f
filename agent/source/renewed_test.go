package source

import (
	"log/slog"
	"maps"
	"testing"
	"time"

	"syncagent/agent/renewal"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A value is renewed when it is written again with the same bytes and a later expiry. A list must say so even if no mirror ran at that
// time. Otherwise a live backend would leave the files of a new reader during an outage.
func TestRenewalsBeforeTheFirstReaderCount(t *testing.T) {
	_, store := ownStore(t, "me / rw")
	awaitJudged(t, store)
	ends := time.Now().Add(time.Hour)
	for _, op := range []crdtstore.Op{
		{Path: "/p/backend", Value: []byte("1"), Expires: ends}, {Path: "/p/backend", Value: []byte("1"), Expires: ends.Add(time.Minute)},
		{Path: "/p/first", Value: []byte("1"), Expires: ends},
		{Path: "/p/rotated", Value: []byte("1"), Expires: ends}, {Path: "/p/rotated", Value: []byte("2"), Expires: ends},
		{Path: "/p/limited", Value: []byte("1")}, {Path: "/p/limited", Value: []byte("1"), Expires: ends},
	} {
		write(t, store, op)
	}
	dir := t.TempDir()
	for _, when := range []string{"at first", "after a restart"} {
		files := staging.New(store, record.PublicKey{}, func() bool { return true }, nil).WithRenewals(renewal.Open(dir, slog.New(slog.DiscardHandler))).Files()
		renewed := map[string]bool{}
		_, err := InAgent(files).List(t.Context(), "/p", func(f mirror.File) error {
			renewed[f.Path] = f.Renewed
			return nil
		})
		want := map[string]bool{"/p/backend": true, "/p/first": false, "/p/rotated": false, "/p/limited": false}
		if err != nil || !maps.Equal(renewed, want) {
			t.Errorf("%s: %v, %v", when, renewed, err)
		}
	}
}

// A heartbeat is a value with a TTL that is written again before it expires, perhaps with other bytes. A template that starts between
// two heartbeats has not seen the earlier one, so the agent has to tell it.
func TestLifetimeSaysWhetherAValueExtendsItsPredecessor(t *testing.T) {
	_, store := ownStore(t, "me / rw")
	awaitJudged(t, store)
	ends := time.Now().Add(time.Hour)
	later := ends.Add(time.Minute)
	for _, op := range []crdtstore.Op{
		{Path: "/p/beats", Value: []byte("1"), Expires: ends}, {Path: "/p/beats", Value: []byte("2"), Expires: later},
		{Path: "/p/first", Value: []byte("1"), Expires: ends},
		{Path: "/p/same-end", Value: []byte("1"), Expires: ends}, {Path: "/p/same-end", Value: []byte("2"), Expires: ends},
		{Path: "/p/limited", Value: []byte("1")}, {Path: "/p/limited", Value: []byte("2"), Expires: ends},
		{Path: "/p/back", Value: []byte("1"), Expires: ends}, {Path: "/p/back", Delete: true}, {Path: "/p/back", Value: []byte("2"), Expires: later},
	} {
		write(t, store, op)
	}
	files := staging.New(store, record.PublicKey{}, func() bool { return true }, nil).WithRenewals(renewal.Open(t.TempDir(), slog.New(slog.DiscardHandler))).Files()
	source, versions := InAgent(files), map[string]record.Version{}
	_, err := source.List(t.Context(), "/p", func(f mirror.File) error {
		versions[f.Path] = f.Version
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	lifetimes, err := source.Lifetimes(t.Context(), versions)
	if err != nil || len(lifetimes) != 5 {
		t.Fatal(lifetimes, err)
	}
	for path, l := range lifetimes {
		if l.Extends != (path == "/p/beats") {
			t.Errorf("%s: %+v", path, l)
		}
	}
}
