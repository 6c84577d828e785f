package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
)

// When the source of an upload fails, its request ends as well, and the agent does not take the part for the whole.
func TestUploadWhoseSourceFails(t *testing.T) {
	agent := newFakeAgent()
	c := dial(t, Target{Address: serve(t, agent.handler())})
	ended := make(chan error, 1)
	inner := c.HTTP().Transport
	c.HTTP().Transport = transportFunc(func(r *http.Request) (*http.Response, error) {
		answer, err := inner.RoundTrip(r)
		ended <- err
		return answer, err
	})
	gone := fmt.Errorf("the server is gone: %w", io.EOF)
	source := io.MultiReader(strings.NewReader(strings.Repeat("x", 1<<20)), readerFunc(func([]byte) (int, error) { return 0, gone }))
	if _, err := c.Upload(t.Context(), &apiv1.PutRequest{Path: "/half"}, source); !errors.Is(err, gone) {
		t.Errorf("upload: %v", err)
	}
	select {
	case err := <-ended:
		if err == nil {
			t.Error("the request was completed")
		}
	case <-time.After(time.Minute):
		t.Error("the request still waits for the rest of the value")
	}
	agent.mu.Lock()
	defer agent.mu.Unlock()
	if len(agent.state) > 0 {
		t.Error("the agent took a part of the value for all of it")
	}
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
