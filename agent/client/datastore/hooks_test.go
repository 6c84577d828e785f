package datastore

import (
	"slices"
	"testing"

	ds "github.com/ipfs/go-datastore"

	apiv1 "syncagent/agent/api/v1"
)

func TestWatchThatStartsOverReportsTheDifference(t *testing.T) {
	var calls []string
	h := &hooks{d: &Datastore{root: "/app"}, versions: map[string]string{}, start: make(chan error, 1),
		PutHook:    func(k ds.Key, _ []byte) { calls = append(calls, "put "+k.String()) },
		DeleteHook: func(k ds.Key) { calls = append(calls, "delete "+k.String()) }}
	put := func(name, version string) *apiv1.Event {
		return &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_PUT, Entry: &apiv1.Entry{Path: "/app/" + name, Version: version}}
	}
	synced, reset := &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_SYNCED}, &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_RESET}
	for _, e := range []*apiv1.Event{
		put("changed", "1"), put("gone", "1"), put("same", "1"), synced,
		reset, put("changed", "2"), put("new", "2"), put("same", "1"), synced,
	} {
		if err := h.take(t.Context(), e); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"put /changed", "put /new", "delete /gone"}; !slices.Equal(calls, want) {
		t.Errorf("%q, want %q", calls, want)
	}
}
