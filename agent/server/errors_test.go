package server

import (
	"fmt"
	"testing"

	"syncagent/agent/api"
	"syncagent/crdtstore"
)

func TestRefusalSaysWhetherToSignAgain(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"true":  fmt.Errorf("%w: %w", crdtstore.ErrPrecondition, crdtstore.ErrSignAgain),
		"false": crdtstore.ErrPrecondition,
		"":      crdtstore.ErrDenied,
	} {
		if got := toConnect(err).Meta().Get(api.SignAgainHeader); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
