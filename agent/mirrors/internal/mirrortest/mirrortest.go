// Package mirrortest has the store and the source that the tests of mirrors, their list and their gates share.
package mirrortest

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// SlowSource has one value of ten bytes, each of which takes a time.
type SlowSource struct{ PerByte time.Duration }

var slowFile = mirror.File{Path: "/p/a", Version: record.Version{HLC: 1}, Size: 10}

// List implements mirror.Source.
func (SlowSource) List(_ context.Context, _ string, fn func(mirror.File) error) (string, error) {
	return "", fn(slowFile)
}

// Fetch implements mirror.Source.
func (s SlowSource) Fetch(_ context.Context, _ map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	return fn(slowFile, io.LimitReader(s, slowFile.Size))
}

// Read implements io.Reader.
func (s SlowSource) Read([]byte) (int, error) {
	time.Sleep(s.PerByte)
	return 1, nil
}

// Absences implements mirror.Source.
func (SlowSource) Absences(context.Context, map[string]record.Version) (map[string]mirror.Absence, error) {
	return map[string]mirror.Absence{}, nil
}

// Watch implements mirror.Source.
func (SlowSource) Watch(ctx context.Context, _, _ string, _ func(mirror.Change) error) error {
	<-ctx.Done()
	return ctx.Err()
}

// LoneStore returns the running store of an agent that is alone in its network, and may read and write all paths.
func LoneStore(t *testing.T) *crdtstore.Store {
	t.Helper()
	key := Key("alone")
	network, self := record.NetworkID{1}, record.KeyOf(key)
	store, err := crdtstore.Open(crdtstore.Options{Dir: t.TempDir(), Network: network, Key: key, Admins: []record.PublicKey{self}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- store.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := errors.Join(<-ended, store.Close()); err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	policy := fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial 1\nidentity me %s\nme peer\nme / rw\n", network, self)
	if err := store.SetPolicy(t.Context(), acl.Sign(policy, network, key)); err != nil {
		t.Fatal(err)
	}
	for store.Stats().Judging { // until the policy applies to all rows, the store names no changes
		Write(t, store, crdtstore.Op{Path: "/turn"})
	}
	return store
}

// ShownBy returns a store as the mirrors of an agent see it.
func ShownBy(store *crdtstore.Store) staging.Store {
	return staging.New(store, record.PublicKey{}, func() bool { return true }, nil)
}

// Write makes one write, which must succeed.
func Write(t *testing.T, store *crdtstore.Store, ops ...crdtstore.Op) record.Version {
	t.Helper()
	v, err := store.Write(t.Context(), ops)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Key returns the key that a name stands for.
func Key(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// PutOp returns the put of a value below /app.
func PutOp(name, value string) crdtstore.Op {
	return crdtstore.Op{Path: "/app/" + name, Value: []byte(name + "=" + value)}
}
