package server

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"syncagent/agent/api"
)

// rest takes the signs of life of an idle service; see api.RestPath. It is no call of Connect, whose streams need HTTP/2 to carry both
// directions. The clients of a socket speak HTTP/1.
func (s *Server) rest(w http.ResponseWriter, r *http.Request) {
	if err := checkMethod(r, http.MethodPost); err != nil {
		writeHTTPError(w, err)
		return
	}
	c := http.NewResponseController(w)
	_ = c.EnableFullDuplex()           // HTTP/2 always is
	_ = c.SetReadDeadline(time.Time{}) // the mirrors have their own limit for silence
	_ = c.Flush()                      // a caller that has left fails the read

	ctx, cancel := context.WithCancel(s.stop)
	signs := make(chan error)
	var reading sync.WaitGroup
	reading.Go(func() { readSigns(ctx, r.Body, signs) })
	s.service.Options.Mirrors.Rest(ctx, strings.TrimPrefix(r.URL.Path, api.RestPath+"/"), signs)
	cancel()
	_ = c.SetReadDeadline(time.Unix(1, 0)) // ends the read
	reading.Wait()
}

// readSigns sends nil for each read of a body, and then the error that has ended it.
func readSigns(ctx context.Context, body io.Reader, signs chan<- error) {
	piece := make([]byte, 64)
	for err := error(nil); err == nil; {
		_, err = body.Read(piece)
		select {
		case signs <- err:
		case <-ctx.Done():
			return
		}
	}
}
