package convert

import (
	"errors"
	"io"
	"testing"

	"syncagent/internal/test/testkit"
)

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

func TestPaddingOfAnArchiveHasAnEnd(t *testing.T) {
	testkit.Slow(t)
	ignore := func(*Value) error { return nil }
	if err := Read(io.LimitReader(zeros{}, 20<<20), "tar", ignore); err != nil {
		t.Errorf("an empty archive with padding: %v", err)
	}
	if err := Read(zeros{}, "tar", ignore); !errors.Is(err, ErrInput) {
		t.Errorf("endless zeros: got %v, want a refusal", err)
	}
}
