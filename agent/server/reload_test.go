package server

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

func TestRequestEndsWhileItsReloadHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan struct{})
		defer close(answers)
		s := service{Options: Options{Reload: func() (*apiv1.ReloadResponse, error) {
			<-answers
			return &apiv1.ReloadResponse{}, nil
		}}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Reload(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
