package p2p

import (
	"io"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/p2p/internal/addrbook"
)

// busyFor is longer than an absent host is waited for.
const busyFor = 6 * time.Second

// busy returns an address at which an agent is as it is on a machine with too much work: the kernel takes connections at once,
// and the first answer on each comes after busyFor.
func busy(t *testing.T, h *agent) ma.Multiaddr {
	t.Helper()
	to := hostPortOf(t, h)
	l, tcp := listener(t)
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			time.AfterFunc(busyFor, func() {
				defer from.Close() //nolint:errcheck // one side ended
				c, err := tcp.DialContext(t.Context(), "tcp", to)
				if err != nil {
					return
				}
				defer c.Close() //nolint:errcheck // the same
				go func() {
					_, _ = io.Copy(c, from)
					_ = c.Close()
				}()
				_, _ = io.Copy(from, c)
			})
		}
	}()
	a, err := manet.FromNetAddr(l.Addr())
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// TestBusyHostIsReached: a handshake that takes long is not thrown away and begun again, which would make a busy host busier.
func TestBusyHostIsReached(t *testing.T) {
	for _, withID := range []bool{true, false} {
		virtual(t, func(t *testing.T) {
			keys, policy := testMembers(t, 2)
			b := start(t, "b", newFake(keys[1], policy), Options{})
			address := busy(t, b).String()
			if withID {
				address += "/p2p/" + b.self.String()
			}
			a := start(t, "a", newFake(keys[0], policy), Options{Bootstrap: []string{address}})
			eventually(t, func() bool { return connectedPeers(a) == 1 }, "they connect at %s", address)
		})
	}
}

// TestCopyFindsABusyOriginal: the copy of a host waits for an answer as long as something takes its connections.
func TestCopyFindsABusyOriginal(t *testing.T) {
	virtual(t, func(t *testing.T) {
		key := testKey(t)
		original := start(t, "original", newFake(key, &fakePolicy{Number: 1}), Options{})
		file := filepath.Join(t.TempDir(), "peers")
		known, err := addrbook.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := known.SignOwn(libraryKey(key), original.self.PeerID(), []ma.Multiaddr{busy(t, original)}, nil); err != nil {
			t.Fatal(err)
		}
		if err := known.Save(); err != nil {
			t.Fatal(err)
		}
		var copied atomic.Bool
		alarm := func(code, message string) { copied.Store(copied.Load() || code == alarmcode.Copied && message != "") }
		start(t, "copy", newFake(key, &fakePolicy{Number: 1}), Options{PeersFile: file, Alarm: alarm})
		eventuallyIn(t, time.Minute, copied.Load, "the copy says so")
	})
}

// TestLogSaysThatAPeerIsBack: a connection to a peer that has hung up before is logged once it greets. Else "peer disconnected"
// would be the last line about it.
func TestLogSaysThatAPeerIsBack(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	var log lines
	a := start(t, "a", newFake(ka, policy), Options{Log: log.logger()})
	a.node.gate.hungUp(record.KeyOf(kb).PeerID())
	start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return log.has(`level=INFO msg="peer connected"`) }, "a logs it")
}
