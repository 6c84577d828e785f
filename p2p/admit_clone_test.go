package p2p

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/alarmcode"
	"syncagent/p2p/internal/addrbook"
)

// TestCopiedHostStaysAlone: a copy of a host that runs connects to nobody and says why, until the original is gone and an operator
// resumes it.
func TestCopiedHostStaysAlone(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "peers")
	a, b := pair(t, nil)
	b.stop()
	o := b.o
	o.PeersFile = file
	b = start(t, "b", b.fakeReplica, o)
	eventually(t, func() bool { return connectedPeers(b) == 1 }, "b is back")
	eventually(t, func() bool {
		book, err := addrbook.Open(file)
		_, hasA := book.Get(a.self.PeerID())
		_, hasB := book.Get(b.self.PeerID())
		return err == nil && hasA && hasB
	}, "it has saved the addresses")
	o.PeersFile = file + ".copy"
	if err := os.WriteFile(o.PeersFile, must(os.ReadFile(file)), 0o600); err != nil {
		t.Fatal(err)
	}
	var alarm atomic.Value
	o.Alarm = func(code, message string) {
		if code == alarmcode.Copied {
			alarm.Store(message)
		}
	}
	says := func(text string) bool { now, _ := alarm.Load().(string); return strings.Contains(now, text) }
	replica := newFake(b.key, a.policy)
	theCopy := start(t, "copy", replica, o)
	eventually(t, func() bool { return says("this host is a copy") }, "the copy says so")
	if connectedPeers(theCopy) != 0 || connectedPeers(b) != 1 {
		t.Error("the copy has connections, or the original has none")
	}
	b.stop()
	theCopy.stop()
	alarm.Store("")
	theCopy = start(t, "copy", replica, o)
	eventually(t, func() bool { return says("this host is a copy") }, "it remembers its original, which is off")
	theCopy.node.Resume()
	eventually(t, func() bool { return connectedPeers(theCopy) == 1 && !says("copy") }, "it takes the place of the original")
}

// TestBusyOriginalIsAskedAgain holds that one lost answer does not make a copy connect beside its original.
func TestBusyOriginalIsAskedAgain(t *testing.T) {
	t.Parallel()
	a, _ := pair(t, nil)
	_, addr, err := manet.DialArgs(a.node.host.Addrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // it ends with the test
	go func() {
		for calls := 1; ; calls++ {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", addr)
			if err != nil || calls == 1 {
				_ = in.Close()
				continue
			}
			go io.Copy(in, out) //nolint:errcheck // it ends with the connection
			go io.Copy(out, in) //nolint:errcheck // it ends with the connection
		}
	}()
	at, err := manet.FromNetAddr(l.Addr())
	if err != nil {
		t.Fatal(err)
	}
	if !a.node.copyGuard.runsAt(t.Context(), at) {
		t.Error("the agent behind the address was not found")
	}
}

// TestSilenceAtAFormerAddressIsReported: a host that has moved says why it still connects to nobody, and stops saying so.
func TestSilenceAtAFormerAddressIsReported(t *testing.T) {
	t.Parallel()
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var alarms []string
	n := must(New(Options{Key: testKey(t), Alarm: func(_, message string) {
		alarms = append(alarms, message)
		cancel()
		_ = l.Close()
	}}))
	defer n.Close()
	must(n.book.SignOwn(n.me.key, n.me.id, []ma.Multiaddr{must(manet.FromNetAddr(l.Addr()))}, func(ma.Multiaddr) bool { return true }))
	if at := n.copyGuard.lookForOriginal(ctx, 0); at != "" || len(alarms) != 2 || alarms[0] == "" || alarms[1] != "" {
		t.Errorf("original at %q, alarms %q", at, alarms)
	}
}
