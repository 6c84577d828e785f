package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// slowAgent sends its answer in pieces, with a pause before each.
type slowAgent []time.Duration

func (a slowAgent) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{Body: io.NopCloser(&slowBody{r.Context(), a})}, nil
}

type slowBody struct {
	ctx    context.Context //nolint:containedctx // lives as long as the request
	pauses []time.Duration
}

func (b *slowBody) Read(p []byte) (int, error) {
	if len(b.pauses) == 0 {
		return 0, io.EOF
	}
	select {
	case <-time.After(b.pauses[0]):
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
	b.pauses = b.pauses[1:]
	return copy(p, "x"), nil
}

func TestProgressIsNotCutOff(t *testing.T) {
	const limit = 10 * time.Second
	for name, test := range map[string]struct {
		agent slowAgent
		fails bool
	}{
		"an answer in pieces": {agent: slowAgent{9 * time.Second, 9 * time.Second, 9 * time.Second}},
		"an agent that stops": {agent: slowAgent{time.Second, 11 * time.Second}, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://agent/", nil)
			if err != nil {
				t.Fatal(err)
			}
			answer, err := idleTimeout{test.agent, limit}.RoundTrip(r)
			if err == nil {
				defer answer.Body.Close() //nolint:errcheck // read only
				_, err = io.Copy(io.Discard, struct{ io.Reader }{answer.Body})
			}
			if errors.Is(err, context.DeadlineExceeded) != test.fails || !test.fails && err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}
