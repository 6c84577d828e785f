package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"

	"syncagent/agent/api"
	"syncagent/agent/fake"
)

// restingMirrors ends a rest at its second sign or at an error, and hands on all that it gets.
type restingMirrors struct {
	fake.NoMirrors
	got chan error
}

func (m restingMirrors) Rest(_ context.Context, id string, signs <-chan error) {
	for n := 0; id == "7" && n < 2; n++ {
		sign := <-signs
		m.got <- sign
		if sign != nil {
			return
		}
	}
}

func TestRestTellsItsEndsApart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end  func(*io.PipeWriter)
		want error
	}{
		"the agent wants a report": {func(w *io.PipeWriter) { _, _ = w.Write([]byte{0}) }, nil},
		"the service has news":     {func(w *io.PipeWriter) { _ = w.Close() }, io.EOF},
		"the service has died":     {func(w *io.PipeWriter) { _ = w.CloseWithError(io.ErrClosedPipe) }, io.ErrUnexpectedEOF},
	} {
		mirrors := restingMirrors{got: make(chan error, 2)}
		s := startServer(t, func(s *Server) { s.service.Options.Mirrors = mirrors })
		body, signs := io.Pipe()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://agent"+api.RestPath+"/7", body)
		if err != nil {
			t.Fatal(err)
		}
		r.Close = true
		answer, err := s.client.HTTP().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = signs.Write([]byte{0})
		first := <-mirrors.got
		c.end(signs)
		if second := <-mirrors.got; first != nil || !errors.Is(second, c.want) {
			t.Errorf("%s: the mirrors got %v and %v", name, first, second)
		}
		_, _ = io.Copy(io.Discard, answer.Body) // it returns, because the answer ends
		_ = errors.Join(answer.Body.Close(), signs.Close())
	}
}
