package source

import (
	"context"
	"errors"
	"testing"

	"syncagent/agent/kv"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// fullStore has no room for any write.
type fullStore struct{ kv.Store }

func (fullStore) Write(context.Context, []crdtstore.Op) (record.Version, error) {
	return record.Version{}, crdtstore.ErrDiskFull
}

// After ErrRefused, a mirror continues with its other paths. It must not do so with a delete that belongs to a put.
func TestFullDiskRefusesARemovalWithoutStoppingTheMirror(t *testing.T) {
	_, store := ownStore(t, "me / rw")
	files := staging.New(store, record.PublicKey{}, func() bool { return true }, nil).Files()
	s := InAgent(fullStore{files})
	removal := mirror.Edit{Path: "/p/old", Delete: true}
	if _, err := s.Write(t.Context(), []mirror.Edit{removal}); !errors.Is(err, mirror.ErrRefused) {
		t.Errorf("a removal: %v", err)
	}
	if _, err := s.Write(t.Context(), []mirror.Edit{{Path: "/p/new"}, removal}); err == nil || errors.Is(err, mirror.ErrRefused) {
		t.Errorf("a move: %v", err)
	}
}
