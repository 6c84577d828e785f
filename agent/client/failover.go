package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
)

// failover sends requests to one of several agents for as long as that answers, then to the next. It repeats a request
// that certainly did not arrive, that an agent refused because it stops or cannot write, or that only reads. A write that may have
// arrived is not repeated: the error says so.
type failover struct {
	all []endpoint
	now atomic.Int64 // the one in use
}

// repeatable reports whether a call can be made again, as the .proto says. Requests by plain HTTP are no calls.
func repeatable(urlPath string) bool {
	name := strings.ReplaceAll(strings.TrimPrefix(urlPath, "/"), "/", ".")
	method, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
	if err != nil {
		return false
	}
	rule, _ := proto.GetExtension(method.Options(), apiv1.E_Rule).(*apiv1.Rule)
	return rule.GetRepeatable()
}

// RoundTrip implements http.RoundTripper.
func (f *failover) RoundTrip(r *http.Request) (*http.Response, error) {
	var sentOn *http.Response // the last refusal of a write, while the request has reached no agent since
	defer func() { discard(sentOn) }()
	for tries := 1; ; tries++ {
		i := f.now.Load()
		answer, arrived, err := f.all[i].send(r)
		if arrived {
			discard(sentOn)
			sentOn = nil
		}
		refused := err == nil && isRefusal(r, answer)
		_, foreign := errors.AsType[*NetworkError](err) // a mistake in the list of agents, which the next one must not hide
		if (err == nil && !refused) || foreign || r.Context().Err() != nil {
			return answer, err
		}
		f.switchFrom(i)
		again := !arrived || refused || repeatable(r.URL.Path)
		switch {
		case !again:
			// Without err as its cause: Connect would take a broken connection for an answer that was cut off.
			return nil, &api.Error{Code: api.CodeUnreachable,
				Message: "the agent's connection broke before it answered: the write may have been made, or not: " + err.Error(),
				Hint:    "check with syncagent history PATH, and write again if it is missing"}
		case tries == len(f.all) && sentOn != nil: // it says more than that the last agent is down
			answer, sentOn = sentOn, nil
			return answer, nil
		case tries == len(f.all) || r.Body != nil && r.GetBody == nil:
			return answer, err
		}
		if refused && sendsOn(answer) {
			sentOn = answer
		} else {
			discard(answer)
		}
		next := r.Clone(r.Context())
		if r.GetBody != nil {
			next.Body, err = r.GetBody()
			if err != nil {
				return nil, fmt.Errorf("send request again: %w", err)
			}
		}
		r = next
	}
}

// isRefusal reports whether an agent leaves a request to the next one. Reads that it sends on are for wholeAnswers.
func isRefusal(r *http.Request, answer *http.Response) bool {
	if answer.StatusCode == http.StatusServiceUnavailable {
		return true
	}
	return sendsOn(answer) && (!repeatable(r.URL.Path) || r.URL.Path == apiv1connect.KVRelayProcedure)
}

// discard closes a refusal, which may be nil.
func discard(refusal *http.Response) {
	if refusal != nil {
		_, _ = io.CopyN(io.Discard, refusal.Body, 4096) // so that the connection can be used again
		_ = refusal.Body.Close()
	}
}

// EachAgent yields the service KV of every agent of the client, beginning with the one in use. Its calls go to no other agent, and
// sign nothing. The function that comes with it makes the client continue with that agent.
func (c *Client) EachAgent() iter.Seq2[apiv1connect.KVClient, func()] {
	return func(yield func(apiv1connect.KVClient, func()) bool) {
		if c.from == nil { // the client was not made by Dial
			return
		}
		for _, i := range c.from.inTurn() {
			one := &http.Client{Transport: &failover{all: c.from.all[i : i+1]}, CheckRedirect: c.http.CheckRedirect}
			kv := apiv1connect.NewKVClient(one, anyAgent, connect.WithReadMaxBytes(maxAnswer), connect.WithInterceptors(reasons.ClientV010()))
			if !yield(kv, func() { c.from.now.Store(i) }) {
				return
			}
		}
	}
}

// inTurn returns the numbers of all agents, beginning with the one in use.
func (f *failover) inTurn() (agents []int64) {
	first, n := f.now.Load(), int64(len(f.all))
	for step := range n {
		agents = append(agents, (first+step)%n)
	}
	return agents
}

// switchFrom continues with the agent after i, unless another request has done so.
func (f *failover) switchFrom(i int64) { f.now.CompareAndSwap(i, (i+1)%int64(len(f.all))) }

// send tries one agent. Arrived is false if that certainly does not have the request.
func (e *endpoint) send(r *http.Request) (answer *http.Response, arrived bool, err error) {
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { arrived = true }}
	to := r.Clone(httptrace.WithClientTrace(r.Context(), trace))
	to.URL.Scheme, to.URL.Host, to.Host = e.base.Scheme, e.base.Host, e.base.Host
	if r.Body != nil && r.GetBody == nil {
		// An upload that was given up: in HTTP/1.1 the transport would wait for its next piece without end. Closed from this side
		// the body fails, and does not end, so that the agent never takes a part of a value for all of it.
		defer context.AfterFunc(r.Context(), func() { _ = r.Body.Close() })()
	}
	answer, err = e.transport.RoundTrip(to)
	return answer, arrived, err
}

// CloseIdleConnections is what http.Client looks for.
func (f *failover) CloseIdleConnections() {
	for _, e := range f.all {
		e.transport.CloseIdleConnections()
	}
}

// retryable reports whether another try, or another agent, may help after a stream ended with err.
func retryable(ctx context.Context, err error) bool {
	if ctx.Err() != nil {
		return false
	}
	if err == nil || errors.Is(err, io.EOF) {
		return true
	}
	e := api.ErrorOf(err)
	return e.Code == api.CodeUnreachable || e.Code == api.CodeStopping || e.Code == api.CodeBusy
}
