package acl

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
)

func TestHandoverIsSignedInTurn(t *testing.T) {
	present := Pin(testNetwork, keySet("abc"))
	begun, err := present.HandOver(keySet("abd"), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), private("b"))
	if !errors.Is(err, ErrMinority) {
		t.Fatalf("one signature of three: got %v", err)
	}
	mailed := strings.ReplaceAll(string(HandoverFile{testNetwork, begun}.Encode()), " ", "\r\n")
	file, err := ParseHandoverFile([]byte(mailed))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := present.Cosign(file.Handover, private("b"), private("d")); !errors.Is(err, ErrMinority) {
		t.Errorf("the same key again, and a new one: got %v", err)
	}
	h, err := present.Cosign(file.Handover, private("a"))
	if err != nil {
		t.Fatal(err)
	}
	if next, _ := present.Follow(Handovers(WithHandovers(nil, []Handover{h}))); !slices.Equal(next.Keys(), keySet("abd")) {
		t.Errorf("hosts do not follow %s", h)
	}

	returned, _ := present.Follow([]Handover{handover(t, 2, "abc", "x"), handover(t, 3, "x", "abc")})
	for name, other := range map[string]Admins{
		"another network":        Pin(record.NetworkID{1}, keySet("abc")),
		"other keys":             Pin(testNetwork, keySet("abx")),
		"the same keys returned": returned,
	} {
		if _, err := other.Cosign(file.Handover, private("a"), private("b")); err == nil {
			t.Errorf("%s: it can be completed", name)
		}
	}
}
