// Package logpipe writes a log to a reader that may hang, without ever stopping the program.
//
// While the reader keeps up, a line is written when Write returns, so a crash loses nothing. When it does not, lines wait in a bounded
// queue, and beyond that they are dropped and counted. Write blocks for patience at most, once for each time that the reader falls behind.
package logpipe

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

const (
	patience  = 50 * time.Millisecond // of Write
	flushTime = time.Second           // of Flush
	maxQueued = 1 << 20               // bytes
)

// Writer passes lines on in order. It is safe for concurrent use. It has a goroutine only while lines are waiting.
type Writer struct {
	to io.Writer

	mu      sync.Mutex
	queue   [][]byte
	queued  int           // bytes in queue
	dropped int           // lines since the queue was last empty
	drained chan struct{} // closed when the goroutine has written everything; nil: there is no goroutine
	behind  bool          // a Write has run out of patience, so no other waits until drained is closed
}

// New returns a Writer for a file or a pipe.
func New(to io.Writer) *Writer { return &Writer{to: to} }

// Unwrap returns the destination, for callers that ask what kind of file it is.
func (w *Writer) Unwrap() io.Writer { return w.to }

// Write takes a line. It never fails: there is no other place to report that.
func (w *Writer) Write(line []byte) (int, error) {
	drained, behind := w.add(line)
	if !behind && !await(drained, patience) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.behind = w.behind || w.drained == drained
	}
	return len(line), nil
}

// Flush waits a second at most for the lines that are waiting. Call it before the process exits.
func (w *Writer) Flush() {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained != nil {
		await(drained, flushTime)
	}
}

func (w *Writer) add(line []byte) (drained chan struct{}, behind bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queued < maxQueued {
		w.queue, w.queued = append(w.queue, slices.Clone(line)), w.queued+len(line)
	} else {
		w.dropped++
	}
	if w.drained == nil {
		w.drained = make(chan struct{})
		go w.drain()
	}
	return w.drained, w.behind
}

func (w *Writer) drain() {
	for line, ok := w.next(); ok; line, ok = w.next() {
		_, _ = w.to.Write(line) // if the reader is gone, the line is lost and the work continues
	}
}

// next returns the next line to write. It returns false if there is none; the goroutine must end then.
func (w *Writer) next() (line []byte, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(w.queue) > 0:
		line, w.queue = w.queue[0], w.queue[1:]
		w.queued -= len(line)
		return line, true
	case w.dropped > 0:
		line = fmt.Appendf(nil, `{"level":"WARN","msg":"lines of the log were dropped, because nobody read them","lines":%d}`+"\n", w.dropped)
		w.dropped = 0
		return line, true
	}
	close(w.drained)
	w.queue, w.drained, w.behind = nil, nil, false
	return nil, false
}

func await(done <-chan struct{}, most time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(most):
		return false
	}
}
