package kv_test

import (
	"context"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
)

// partialStore knows of three values that it may not read.
type partialStore struct{ kv.Store }

func (s partialStore) Snapshot() (kv.Snapshot, error) {
	snap, err := s.Store.Snapshot()
	return partialSnapshot{snap}, err
}

type partialSnapshot struct{ kv.Snapshot }

func (partialSnapshot) Lookup(string) (crdtstore.Lookup, error) { return crdtstore.Lookup{}, nil }

func (partialSnapshot) Gaps(context.Context, crdtstore.GapQuery) (crdtstore.Gaps, error) {
	return crdtstore.Gaps{NotReadable: 3}, nil
}

func TestListInAViewSaysWhatItLacks(t *testing.T) {
	var lacks *apiv1.Gaps
	judge := func(gaps *apiv1.Gaps) error {
		lacks = gaps
		return nil
	}
	_, err := kv.NewDirect(partialStore{fake.NewStore()}).View(func(view *kv.Direct) error {
		request := &apiv1.ListRequest{Prefix: "/", Check: apiv1.Check_CHECK_ALL}
		_, err := view.CheckedEntries(t.Context(), request, judge, func(*apiv1.Entry) error { return nil })
		return err
	})
	if err != nil || lacks.GetNotReadable() != 3 {
		t.Errorf("the list lacks {%v}, want three values: %v", lacks, err)
	}
}
