package nethost

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
)

// slowSecurity counts the handshakes that it begins. Each takes five seconds.
type slowSecurity struct {
	sec.SecureTransport
	begun atomic.Int64
}

func (s *slowSecurity) SecureInbound(context.Context, net.Conn, peer.ID) (sec.SecureConn, error) {
	s.begun.Add(1)
	time.Sleep(5 * time.Second)
	return nil, nil
}

func TestOnlyAnOverloadedHostLetsHandshakesWait(t *testing.T) {
	const callers = 10 * handshakesAtOnce
	for overloaded, want := range map[bool]int64{false: callers, true: 2 * handshakesAtOnce} {
		synctest.Test(t, func(t *testing.T) {
			security := &slowSecurity{}
			turns := inTurn(security)
			turns.isLate = func(time.Duration) bool { return overloaded }
			var all sync.WaitGroup
			for range callers {
				all.Go(func() { _, _ = turns.SecureInbound(t.Context(), nil, "") })
			}
			all.Wait()
			if begun := security.begun.Load(); begun != want {
				t.Errorf("overloaded is %t: %d handshakes have begun, want %d", overloaded, begun, want)
			}
		})
	}
}
