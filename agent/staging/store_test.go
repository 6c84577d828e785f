package staging

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"testing"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

func TestLapsedVersionWaitsOnlyForASyncThatIsUnderWay(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	network, self := record.NetworkID{1}, record.KeyOf(key)
	store, err := crdtstore.Open(crdtstore.Options{Dir: t.TempDir(), Network: network, Key: key, Admins: []record.PublicKey{self}, Log: slog.New(slog.DiscardHandler)})
	must(err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- store.Run(ctx) }()
	defer func() {
		cancel()
		<-ended
		must(store.Close())
	}()
	grant := func(serial int, right string) {
		text := fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial %d\nidentity me %s\nme peer\nme / %s\n", network, serial, self, right)
		must(store.SetPolicy(ctx, acl.Sign(text, network, key)))
	}
	grant(1, "rw")
	v, err := store.Write(ctx, []crdtstore.Op{{Path: "/x", Value: []byte("1")}})
	must(err)
	grant(2, "read")

	for _, c := range []struct {
		synced, rejoining bool
		want              crdtstore.Outcome
	}{
		{rejoining: true, want: crdtstore.OutcomePending},
		{rejoining: true, synced: true, want: crdtstore.OutcomePending}, // after a cut
		{synced: true, want: crdtstore.OutcomeReplaced},
		{want: crdtstore.OutcomeReplaced},
	} {
		files := New(store, self, func() bool { return c.synced }, nil).WithRejoining(func() bool { return c.rejoining }).Files()
		snap, err := files.Snapshot()
		must(err)
		got, err := snap.Outcome("/x", v, true)
		snap.Close()
		if got != c.want || err != nil {
			t.Errorf("%+v: the outcome is %d, %v", c, got, err)
		}
	}
}
