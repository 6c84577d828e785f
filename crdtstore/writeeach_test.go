package crdtstore

import (
	"errors"
	"testing"

	"syncagent/internal/record"
)

func TestWriteEachAnswersEveryWriteAlone(t *testing.T) {
	n := newTestNet(t, 1)
	a := n.startOn("a", nil, t.TempDir())
	a.apply(n.openPolicy())
	got := a.WriteEach(t.Context(), [][]Op{
		{{Path: "/first", Value: []byte("1")}},
		{}, // refused before it reaches the apply loop
		{{Path: "/half", Value: []byte("2")}, {Path: "/none", Delete: true, MustExist: true}}, // refused by the apply loop
		{{Path: "/last", Value: []byte("3")}},
	})
	for i, want := range []error{nil, ErrTooLarge, ErrNotFound, nil} {
		if !errors.Is(got[i].Err, want) {
			t.Errorf("write %d: %v, want %v", i, got[i].Err, want)
		}
	}
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	for path, want := range map[string]record.Version{"/first": got[0].Version, "/half": {}, "/last": got[3].Version} {
		if shown, _, err := snap.Shown(path); err != nil || shown != want {
			t.Errorf("%s shows %v, %v, want %v", path, shown, err, want)
		}
	}
}
