package client

import (
	"net/http"

	"syncagent/agent/api"
)

// wholeAnswers is the transport of a client that may choose among agents. It must not get less because the agent in use may read
// less. Such an agent refuses the read. The client then moves to one with enough rights, or else to one that lacks nothing at present.
type wholeAnswers struct{ *failover }

// RoundTrip implements http.RoundTripper.
func (t wholeAnswers) RoundTrip(r *http.Request) (*http.Response, error) {
	refusal, err := t.failover.RoundTrip(demanding(r, api.WholeRights))
	if err != nil || !readsLess(refusal) || r.GetBody == nil {
		return refusal, err
	}
	first := int(t.now.Load())
	for _, demand := range []string{api.WholeRights, api.WholeValues} {
		for step := range t.all {
			i := (first + step) % len(t.all)
			if answer := t.try(i, demanding(r, demand)); answer != nil {
				_ = refusal.Body.Close() // it is replaced
				t.now.Store(int64(i))
				return answer, nil
			}
		}
	}
	return refusal, nil
}

// try returns the answer of one agent, or nil if that is away or refuses, too.
func (t wholeAnswers) try(agent int, r *http.Request) *http.Response {
	body, err := r.GetBody()
	if err != nil {
		return nil
	}
	r.Body = body
	answer, _, err := t.all[agent].send(r)
	if err != nil {
		return nil
	}
	if readsLess(answer) || answer.StatusCode == http.StatusServiceUnavailable {
		_ = answer.Body.Close() // it is of no use
		return nil
	}
	return answer
}

// demanding returns a copy of a request with a value of api.WholeHeader.
func demanding(r *http.Request, whole string) *http.Request {
	r = r.Clone(r.Context())
	r.Header.Set(api.WholeHeader, whole)
	return r
}

func readsLess(answer *http.Response) bool { return answer.Header.Get(api.WholeHeader) != "" }
