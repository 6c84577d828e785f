package convert

import (
	"io"
	"runtime/debug"
	"runtime/metrics"
)

// The size of a text says little about the memory that it takes: 16 MiB of YAML need 50 MiB as a few values, and 1.5 GiB as one list.
// Only a parser can tell these apart, so the readers of whole inputs watch the heap while they work.
const (
	maxLive = 352 << 20 // bytes in use after a collection
	maxHeap = 416 << 20 // with garbage; the collector runs before that, and so updates the bytes in use
)

var errMemory = errorf("its names and values need more than %d MiB of memory", maxLive>>20).
	WithHint("export and import one part after the other, or use JSON lines, which may have any number of values")

// limitHeap keeps the garbage below maxHeap, until restore is called. It affects the whole process.
func limitHeap() (restore func()) {
	before := debug.SetMemoryLimit(-1)
	debug.SetMemoryLimit(min(before, maxHeap))
	return func() { debug.SetMemoryLimit(before) }
}

// checkMemory returns errMemory if the process uses more than maxLive.
func checkMemory() error {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	if live[0].Value.Uint64() > maxLive {
		return errMemory
	}
	return nil
}

// watched is the text for a parser of YAML, which reads it in small pieces. It ends the parser if that takes too much memory.
type watched struct {
	text io.Reader
	err  error // errMemory or nil; the parser's own error only quotes it
}

func (w *watched) Read(b []byte) (int, error) {
	w.err = checkMemory()
	if w.err != nil {
		return 0, w.err
	}
	return w.text.Read(b)
}
