// Package unary makes the calls of the API that have one request and one answer.
package unary

import (
	"context"
	"time"

	"connectrpc.com/connect"
)

// Call makes one call of the agent, and gives up after limit. Zero means no limit.
func Call[Q, A any](ctx context.Context, limit time.Duration, call func(context.Context, *connect.Request[Q]) (*connect.Response[A], error), request *Q) (*A, error) {
	if limit != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	r, err := call(ctx, connect.NewRequest(request))
	if err != nil {
		return nil, err
	}
	return r.Msg, nil
}
