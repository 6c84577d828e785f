package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/sys/pause"
)

// An unfit agent never ends a watch that has come back to it. So the client asks the others: otherwise a short restart of the only fit
// agent would leave the watch without news for good.

// betterEvery is how often such a watch asks one of the other agents.
const betterEvery = 3 * time.Second

var errBetterAgent = &api.Error{Code: api.CodeBusy, Message: "another agent can serve the watch better", Hint: "watch again"}

// watchUntilBetter is try for such a watch. The call or the body of its answer fails with errBetterAgent when the client has moved.
func (t *wholeAnswers) watchUntilBetter(agent int64, r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	probe := demanding(r, api.WholeRights)
	go func() {
		n := int64(len(t.all))
		for step := int64(0); pause.For(ctx, betterEvery); step = (step + 1) % (n - 1) {
			if other := (agent + 1 + step) % n; t.hasEvents(ctx, other, probe) {
				t.now.Store(other)
				cancel(errBetterAgent)
			}
		}
	}()
	body := &leavableBody{ctx: ctx, cancel: cancel}
	answer, err := t.try(agent, r.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, body.explain(err)
	}
	body.inner = answer.Body
	answer.Body = body
	return answer, nil
}

// hasEvents reports whether an agent answers a watch with a message.
func (t *wholeAnswers) hasEvents(ctx context.Context, agent int64, watch *http.Request) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	answer, err := t.try(agent, watch.WithContext(ctx))
	if err != nil {
		return false
	}
	defer answer.Body.Close() //nolint:errcheck // read only

	var flags [1]byte // of the first frame in Connect's protocol: none for a message
	_, err = io.ReadFull(answer.Body, flags[:])
	return err == nil && answer.StatusCode == http.StatusOK && flags[0] == 0
}

// leavableBody is the answer of watchUntilBetter.
type leavableBody struct {
	inner  io.ReadCloser
	ctx    context.Context //nolint:containedctx // lives as long as the one call it serves
	cancel context.CancelCauseFunc
}

func (b *leavableBody) Read(p []byte) (int, error) {
	n, err := b.inner.Read(p)
	return n, b.explain(err)
}

func (b *leavableBody) Close() error {
	defer b.cancel(nil)
	return b.inner.Close()
}

func (b *leavableBody) explain(err error) error {
	if err != nil && errors.Is(context.Cause(b.ctx), errBetterAgent) {
		return errBetterAgent
	}
	return err
}
