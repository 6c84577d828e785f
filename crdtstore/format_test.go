package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"syncagent/internal/record"
)

// TestNewerFormatStopsWrites holds that an agent which does not know the format of its network reads and takes what
// others write, and writes nothing itself, until the policy asks for one that it knows.
func TestNewerFormatStopsWrites(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	rules := []string{"a peer", "a / rw"}
	a.apply(n.policy([]string{"a"}, rules...))
	a.put("/x", "1")
	a.apply(n.policy([]string{"a"}, append(rules, fmt.Sprint("format ", record.LastFormat+1))...))
	if _, err := a.Write(context.Background(), []Op{{Path: "/x", Value: []byte("2")}}); !errors.Is(err, ErrFormat) {
		t.Errorf("a write under an unknown format: %v", err)
	}
	if got := a.get("/x"); got != "1" {
		t.Errorf("reads %q", got)
	}
	if !a.alarmed("old-version") {
		t.Error("no alarm")
	}
	a.apply(n.policy([]string{"a"}, rules...))
	a.put("/x", "3")
}
