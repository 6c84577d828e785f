package fake

import (
	"context"
	"errors"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// The store in memory is always complete, and has no renewals, rollouts, revocations or erasures.

// ValueLimit implements kv.Store.
func (*Store) ValueLimit() int64 { return 0 }

// Unsynced implements kv.Store.
func (*Store) Unsynced() bool { return false }

// AwaitFirstSync implements kv.Store.
func (*Store) AwaitFirstSync(context.Context) {}

// AnyIncoming implements kv.Store.
func (*Store) AnyIncoming() bool { return false }

// IncomingBelow implements kv.Store.
func (*Store) IncomingBelow(string) ([]crdtstore.Incoming, error) { return nil, nil }

// PublishOrder implements kv.Store.
func (*Store) PublishOrder(context.Context, *record.Write) error { return errors.ErrUnsupported }

// Orders implements kv.Store.
func (*Store) Orders() ([]erasure.Order, error) { return nil, nil }

// Erasures implements kv.Store.
func (*Store) Erasures() *erasure.Set { return erasure.NewSet(nil) }

// Erasing implements kv.Store.
func (*Store) Erasing([]erasure.Item, []record.Tag) ([]erasure.Obstacle, bool, error) {
	return nil, false, errors.ErrUnsupported
}

func (*snapshot) ChangedAfter(string) ([]string, error) { return nil, crdtstore.ErrBadCursor }

func (*snapshot) Lookup(string) (crdtstore.Lookup, error) { return crdtstore.Lookup{}, nil }

func (*snapshot) Gaps(context.Context, crdtstore.GapQuery) (crdtstore.Gaps, error) {
	return crdtstore.Gaps{}, nil
}

func (*snapshot) WithoutRoom(context.Context, crdtstore.GapQuery) ([]string, error) { return nil, nil }

func (*snapshot) Lifetime(string, record.Version) (expires, renewed time.Time, as record.Version) {
	return time.Time{}, time.Time{}, record.Version{}
}

func (*snapshot) Extends(string, record.Version) bool { return false }

func (*snapshot) ByRollout(string, record.Version) (bool, error) { return false, nil }

func (*snapshot) Missed(string, record.Version) bool { return false }

func (*snapshot) Erased(string, record.Version) bool { return false }

func (*snapshot) Registered(string) (bool, error) { return false, nil }

func (*snapshot) AuthorRemoved(string, record.Version) (bool, error) { return false, nil }

func (*snapshot) Revoked(string, record.Version) (bool, error) { return false, nil }

func (*snapshot) StrandedOrWithdrawn(context.Context, *acl.Policy, func(crdtstore.StrandedValue) error) error {
	return nil
}

func (*snapshot) VoidedVersions(context.Context, *acl.Policy, func(crdtstore.VoidedVersion) error) error {
	return nil
}

func (*snapshot) PlanErasure(context.Context, string, bool) ([]erasure.PathPlan, error) {
	return nil, errors.ErrUnsupported
}

func (*snapshot) HasSlotFrom(record.Tag, record.Version) (bool, error) { return false, nil }

func (*snapshot) SlotTags(record.Tag) ([][]record.Tag, error) { return nil, nil }
