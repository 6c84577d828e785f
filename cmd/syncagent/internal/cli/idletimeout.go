package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

// idleTimeout ends a request when the agent sends nothing for as long as --timeout says. So commands that make many requests may take
// longer if they make progress. A request whose context has a deadline needs no other limit.
type idleTimeout struct {
	http.RoundTripper
	limit time.Duration
}

// RoundTrip implements http.RoundTripper.
func (p idleTimeout) RoundTrip(r *http.Request) (*http.Response, error) {
	if _, limited := r.Context().Deadline(); limited {
		return p.RoundTripper.RoundTrip(r)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	late := time.AfterFunc(p.limit, func() { cancel(context.DeadlineExceeded) })
	answer, err := p.RoundTripper.RoundTrip(r.WithContext(ctx))
	late.Stop()
	if err != nil {
		defer cancel(nil)
		return nil, reason(ctx, err)
	}
	answer.Body = &timedBody{answer.Body, ctx, cancel, late, p.limit}
	return answer, nil
}

// timedBody is the body of an answer. Its timer runs while a Read waits for the next piece.
type timedBody struct {
	io.ReadCloser
	ctx    context.Context //nolint:containedctx // the request's context
	cancel context.CancelCauseFunc
	late   *time.Timer
	limit  time.Duration
}

func (a *timedBody) Read(p []byte) (int, error) {
	a.late.Reset(a.limit)
	defer a.late.Stop()
	n, err := a.ReadCloser.Read(p)
	return n, reason(a.ctx, err)
}

func (a *timedBody) Close() error {
	a.cancel(nil)
	return a.ReadCloser.Close()
}

// reason returns err, or that no answer came in time if that is why a request was cancelled.
func reason(ctx context.Context, err error) error {
	if late := context.Cause(ctx); err != nil && !errors.Is(err, io.EOF) && errors.Is(late, context.DeadlineExceeded) {
		return late
	}
	return err
}
