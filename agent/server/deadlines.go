package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

// answerWriter closes the connection of a caller that takes less than minRate of an answer for sendTimeout, so that nobody holds a
// snapshot without end. An answer may be of any size, and may pause for as long as it likes.
type answerWriter struct{ http.ResponseWriter }

// Unwrap is what an http.ResponseController looks for.
func (w answerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write gives each part the time that minRate needs for it.
func (w answerWriter) Write(b []byte) (written int, err error) {
	const part = minRate * int(sendTimeout/time.Second)
	for {
		n, err := w.writePart(b[written:min(written+part, len(b))])
		written += n
		if err != nil || written == len(b) {
			return written, err
		}
	}
}

func (w answerWriter) writePart(b []byte) (int, error) {
	defer w.limit()()
	return w.ResponseWriter.Write(b)
}

// FlushError is what an http.ResponseController looks for.
func (w answerWriter) FlushError() error {
	defer w.limit()()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Flush implements http.Flusher.
func (w answerWriter) Flush() { _ = w.FlushError() } // the next Write fails, too

// limit sets the deadline until end is called.
func (w answerWriter) limit() (end func()) {
	c := http.NewResponseController(w.ResponseWriter)
	_ = c.SetWriteDeadline(time.Now().Add(sendTimeout))   // not every writer can; then other limits hold
	return func() { _ = c.SetWriteDeadline(time.Time{}) } // a dead connection needs no deadline
}

const (
	requestTimeout = 30 * time.Second // for a request to arrive
	sendTimeout    = 60 * time.Second // for a caller to take a part of an answer
	minRate        = 1 << 10          // bytes a second that large values and answers need for long
)

type deadlinesKey struct{}

// deadlines are those of a request's connection.
type deadlines struct {
	*http.ResponseController
	timeout time.Duration // for the request to arrive
	left    time.Duration // of it, for the next piece: what comes gives time back
}

// withDeadlines puts the connection's deadlines within reach of a handler that only has a context, and gives the request
// timeout to arrive. An answer may take as long as it needs.
func withDeadlines(w http.ResponseWriter, r *http.Request, timeout time.Duration) *http.Request {
	c := &deadlines{http.NewResponseController(w), timeout, timeout}
	r = r.WithContext(context.WithValue(r.Context(), deadlinesKey{}, c))
	if r.ContentLength != 0 {
		_ = c.SetReadDeadline(time.Now().Add(timeout)) // not every writer can; then other limits hold
		r.Body = wholeBody{r.Body, c}
	}
	return r
}

// wholeBody lifts the read deadline when the request is here. net/http continues to read, to see whether the caller leaves, and would
// take the deadline for that: it would cancel a request that takes longer to answer.
type wholeBody struct {
	io.ReadCloser
	deadlines *deadlines
}

func (b wholeBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		_ = b.deadlines.SetReadDeadline(time.Time{})
	}
	return n, err
}

// limitRead gives the next piece of a request time to arrive; received is called when it has. A caller may pause for as long
// as the timeout, but not send a byte at a time without end: it would hold its place among the requests.
func limitRead(ctx context.Context) (received func(bytes int)) {
	c, ok := ctx.Value(deadlinesKey{}).(*deadlines)
	if !ok {
		return func(int) {}
	}
	began := time.Now()
	_ = c.SetReadDeadline(began.Add(c.left))
	return func(bytes int) {
		c.left = min(c.left-time.Since(began)+time.Duration(bytes)*time.Second/minRate, c.timeout)
	}
}

// largeBody is the body of a request that may take long to arrive, as long as something moves.
type largeBody struct {
	ctx context.Context //nolint:containedctx // lives as long as the one call it serves
	io.Reader
}

func (p largeBody) Read(b []byte) (int, error) {
	received := limitRead(p.ctx)
	n, err := p.Reader.Read(b)
	received(n)
	return n, err
}
