package mirrors

import (
	"context"
	"fmt"
	"testing"

	"syncagent/acl"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// loneStore returns the running store of an agent that is alone in its network, and may read and write all paths.
func loneStore(t *testing.T) *crdtstore.Store {
	t.Helper()
	key := simKey("alone")
	network, self := record.NetworkID{1}, record.KeyOf(key)
	store, err := crdtstore.Open(crdtstore.Options{Dir: t.TempDir(), Network: network, Key: key, Admins: []record.PublicKey{self}, Log: quiet()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- store.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended; _ = store.Close() })
	policy := fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial 1\nidentity me %s\nme peer\nme / rw\n", network, self)
	if err := store.SetPolicy(t.Context(), acl.Sign(policy, network, key)); err != nil {
		t.Fatal(err)
	}
	for store.Stats().Judging { // until the policy applies to all rows, the store names no changes
		write(t, store, crdtstore.Op{Path: "/turn"})
	}
	return store
}

// shownBy returns a store as the mirrors of an agent see it.
func shownBy(store *crdtstore.Store) staging.Store {
	return staging.New(store, record.PublicKey{}, func() bool { return true }, nil)
}

// write makes one write, which must succeed.
func write(t *testing.T, store *crdtstore.Store, ops ...crdtstore.Op) record.Version {
	t.Helper()
	v, err := store.Write(t.Context(), ops)
	if err != nil {
		t.Fatal(err)
	}
	return v
}
