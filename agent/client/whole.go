package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// restFactor limits the time that a client spends on searches for a better agent. One that is down can cost each of them seconds.
const restFactor = 5

// wholeAnswers is the transport of a client that may choose among agents. It must not get less because the agent in use may read
// less, or is unfit. Such an agent refuses the read. The client then moves to a fit one with enough rights, or else to one that may
// read all present values.
type wholeAnswers struct {
	*failover
	nextSearch atomic.Pointer[time.Time] // after one that has found no better agent
}

// RoundTrip implements http.RoundTripper.
func (t *wholeAnswers) RoundTrip(r *http.Request) (*http.Response, error) {
	if len(t.all) == 1 {
		return t.failover.RoundTrip(demanding(r, api.WholeValues))
	}
	r, err := withOwnBody(r)
	if err != nil {
		return nil, err
	}
	demand := api.WholeRights
	if next := t.nextSearch.Load(); next != nil && time.Now().Before(*next) && !isWatch(r) {
		demand = api.WholeValues
	}
	refusal, err := t.failover.RoundTrip(demanding(r, demand))
	if err != nil || !sendsOn(refusal) || isRefusal(r, refusal) || r.GetBody == nil {
		return refusal, err
	}
	answer, err := t.search(r)
	for errors.Is(err, errBetterAgent) {
		answer, err = t.search(r)
	}
	if answer == nil && err == nil {
		return refusal, nil
	}
	discard(refusal)
	return answer, err
}

// withOwnBody returns a request whose GetBody makes independent readers. Connect rewinds its only one, from which the transport of an
// earlier try may still read, and withdraws it once the call is answered.
func withOwnBody(r *http.Request) (*http.Request, error) {
	if r.Body == nil || r.Body == http.NoBody || r.GetBody == nil {
		return r, nil
	}
	defer r.Body.Close() //nolint:errcheck // read only
	message, err := io.ReadAll(r.Body)
	own := r.WithContext(r.Context())
	own.Body = io.NopCloser(bytes.NewReader(message))
	own.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(message)), nil }
	return own, err
}

// search sends a read to the best agent. If none serves it, the result is the first refusal of api.WholeValues, or else the error of
// a connection, or else nil.
func (t *wholeAnswers) search(r *http.Request) (refusal *http.Response, err error) {
	began := time.Now()
	var narrow, unfit []int64
	for _, i := range t.inTurn() {
		answer, failure := t.try(i, demanding(r, api.WholeRights))
		switch {
		case failure != nil:
			err = failure
		case serves(answer):
			t.now.Store(i)
			return answer, nil
		case answer.Header.Get(api.WholeHeader) == api.WholeUnfit:
			unfit = append(unfit, i)
		case sendsOn(answer):
			narrow = append(narrow, i)
		}
		discard(answer)
	}
	if !isWatch(r) { // a watch may have waited for its first event
		t.nextSearch.Store(new(time.Now().Add(restFactor * time.Since(began))))
	}
	try := t.try
	if isWatch(r) {
		try = t.watchUntilBetter
	}
	for _, i := range slices.Concat(narrow, unfit) {
		answer, failure := try(i, demanding(r, api.WholeValues))
		switch {
		case errors.Is(failure, errBetterAgent):
			discard(refusal)
			return nil, failure
		case failure != nil:
			err = failure
		case serves(answer):
			discard(refusal)
			t.now.Store(i)
			return answer, nil
		case refusal == nil:
			refusal = answer
		default:
			discard(answer)
		}
	}
	if refusal != nil {
		return refusal, nil
	}
	return nil, err
}

// try sends a request again, to one agent.
func (t *wholeAnswers) try(agent int64, r *http.Request) (answer *http.Response, err error) {
	r.Body, err = r.GetBody()
	if err == nil {
		answer, _, err = t.all[agent].send(r)
	}
	return answer, err
}

// demanding returns a copy of a request with a value of api.WholeHeader.
func demanding(r *http.Request, whole string) *http.Request {
	r = r.Clone(r.Context())
	r.Header.Set(api.WholeHeader, whole)
	return r
}

func isWatch(r *http.Request) bool { return r.URL.Path == apiv1connect.KVWatchProcedure }

func sendsOn(answer *http.Response) bool {
	return answer.Header.Get(api.WholeHeader) != "" || answer.Header.Get(api.SendOnHeader) != ""
}

func serves(answer *http.Response) bool {
	return !sendsOn(answer) && answer.StatusCode != http.StatusServiceUnavailable
}

// uploadToAny is upload for a client that may have several agents. The transport cannot send a stream twice, so a question finds a fit
// agent first. If the value then fills that agent's disk, it goes to the next one, provided that r can be read again.
func (c *Client) uploadToAny(ctx context.Context, put *apiv1.PutRequest, r io.Reader, complete bool) (*apiv1.WriteResponse, error) {
	if c.agents < 2 {
		return c.upload(ctx, put, r, complete)
	}
	back := rewinder(r)
	for tries := 1; ; tries++ {
		if err := c.CheckWrite(ctx, []string{put.GetPath()}); errors.Is(err, ErrUnreachable) { // the upload meets all other errors
			return nil, err
		}
		w, err := c.upload(ctx, put, r, complete)
		refusal, answered := errors.AsType[*connect.Error](err)
		sentOn := answered && refusal.Meta().Get(api.WholeHeader) != ""
		if !sentOn || tries == c.agents || !back() {
			return w, err
		}
	}
}
