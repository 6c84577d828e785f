package crdtstore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"syncagent/crdtstore/internal/apply"
)

func TestDeletedBetweenTellsDeletesFromExpiredValues(t *testing.T) {
	for _, size := range []int{1, apply.DefaultSizes.SegmentFrom} { // the write is in rows, or in a segment
		_, a, _, _ := three(t, 1)
		ops := []Op{{Path: "/b/live", Value: make([]byte, size)}, {Path: "/b/ttl", Expires: a.AgentTime().Add(time.Minute)}}
		for _, path := range []string{"/a", "/b", "/c", "/c/1"} {
			a.put(path, "v")
			ops = append(ops, Op{Path: path, Delete: true})
		}
		if _, err := a.Write(t.Context(), ops); err != nil {
			t.Fatal(err)
		}
		a.clock.setOffset(2 * time.Minute)
		a.settle()
		snap, err := a.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		err = snap.DeletedBetween("/b", "/c", func(i Item) error {
			got = append(got, fmt.Sprint(i.Path, " ", i.Expires.IsZero()))
			return nil
		})
		snap.Close()
		if want := []string{"/b true", "/b/ttl false", "/c true"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("%d bytes: %q, %v", size, got, err)
		}
	}
}
