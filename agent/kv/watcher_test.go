package kv_test

import (
	"errors"
	"fmt"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Whose right ends in the middle of a write goes on after all of it, and is not told the rest again and again.
func TestCursorMovesOnThoughAWriteEndsHidden(t *testing.T) {
	ctx := access.WithCaller(t.Context(), &access.Caller{Name: "test", Mark: "m", Rights: fake.OnlyBelow{Read: []string{"/a"}}})
	var got []*apiv1.Event
	event := kv.NewWatcher(ctx, fake.NewStore(), func(m *apiv1.WatchResponse) error {
		got = append(got, m.GetEvents()...)
		return nil
	})
	for _, e := range []crdtstore.Event{
		{Type: crdtstore.EventSynced, Cursor: "1"},
		{Type: crdtstore.EventPut, Item: crdtstore.Item{Path: "/a/x"}, Cursor: "1", More: true},
		{Type: crdtstore.EventPut, Item: crdtstore.Item{Path: "/b"}, Cursor: "2"},
	} {
		if err := event(e); err != nil {
			t.Fatal(err)
		}
	}
	if len(got) != 2 || got[1].GetMore() || got[1].GetCursor() != "2.m" {
		t.Errorf("told %v", got)
	}
}

func TestPolicyThatChangesNoRightsCausesNoReset(t *testing.T) {
	caller, err := access.ParseLocalRules([]access.LocalRule{{User: "1234", Rules: []string{"/a read"}}}).Local(0, access.Credentials{UID: 1234})
	if err != nil {
		t.Fatal(err)
	}
	service, store, _ := newService(t, record.NetworkID{})
	done := errors.New("the put has come")
	err = service.WatchTo(access.WithCaller(t.Context(), caller), &apiv1.WatchRequest{Prefixes: []string{"/"}}, func(m *apiv1.WatchResponse) error {
		switch m.GetEvents()[0].GetType() {
		case apiv1.EventType_EVENT_TYPE_SYNCED:
			store.Mu.Lock()
			store.InForce = fake.Policy(2, "/")
			store.Events = append(store.Events, crdtstore.Event{Type: crdtstore.EventPolicy})
			store.Mu.Unlock()
			_, err := store.Write(t.Context(), []crdtstore.Op{{Path: "/a/x"}})
			return err
		case apiv1.EventType_EVENT_TYPE_POLICY:
			return nil
		case apiv1.EventType_EVENT_TYPE_PUT:
			return done
		default:
			return fmt.Errorf("got %v", m)
		}
	})
	if !errors.Is(err, done) {
		t.Error(err)
	}
}
