package dial

import (
	"sync"
	"time"
)

const (
	paceFor  = 15 * time.Second // after the last connection; while none comes about, as in a cut, attempts cost the others nothing
	maxGap   = 5 * time.Second
	slowFrom = time.Second // for a connection by TCP: then QUIC would soon join each attempt, and double its cost
)

// pace spaces the attempts of a large network by how long connections take at present. When many hosts start together, handshakes would
// otherwise wait for each other until they time out, and be made again. On an idle local network the gap is a few milliseconds.
//
// The zero value is ready, and safe for concurrent use.
type pace struct {
	mu   sync.Mutex
	took time.Duration // a moving average
	at   time.Time     // of the last connection
}

// note takes the time that a new connection by TCP took.
func (p *pace) note(took time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.at) < paceFor {
		took = (took + p.took) / 2
	}
	p.took = took
	p.at = now
}

// gap returns the least time between the starts of two attempts, and whether connections are slow. It grows with the square of their time,
// so that slower handshakes mean fewer of them at once.
func (p *pace) gap(now time.Time) (gap time.Duration, slow bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.at) >= paceFor {
		return 0, false
	}
	share := 0.5 + 4*p.took.Seconds()
	return min(time.Duration(share*float64(p.took)), maxGap), p.took >= slowFrom
}
