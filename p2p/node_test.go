package p2p

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"syncagent/internal/record"
)

func TestPortInUse(t *testing.T) {
	for _, kind := range []string{"tcp", "udp"} {
		var addr string
		if kind == "tcp" {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			addr = fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", l.Addr().(*net.TCPAddr).Port)
		} else {
			l, err := net.ListenPacket("udp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			addr = fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", l.LocalAddr().(*net.UDPAddr).Port)
		}
		_, err := New(Options{Key: testKey(t), Network: testNetwork, Listen: []string{addr}})
		if !errors.Is(err, ErrPortInUse) || !strings.Contains(err.Error(), addr) {
			t.Errorf("%s: error %v, want one that names %s", kind, err, addr)
		}
	}
	// The port may also belong to another agent.
	n, err := New(Options{Key: testKey(t), Network: testNetwork, Listen: []string{"/ip4/127.0.0.1/tcp/0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	taken, _, _ := strings.Cut(n.Addrs()[0], "/p2p/")
	if _, err := New(Options{Key: testKey(t), Network: testNetwork, Listen: []string{taken}}); !errors.Is(err, ErrPortInUse) {
		t.Errorf("second agent on %s: error %v", taken, err)
	}
}

func TestPartitionByPauseHeals(t *testing.T) {
	t.Parallel()
	hs := cluster(t, 3)
	hs[2].node.Pause()
	eventually(t, func() bool {
		return connectedPeers(hs[2]) == 0 && connectedPeers(hs[0]) == 1 && connectedPeers(hs[1]) == 1
	}, "cut off")
	for i := range 20 {
		for _, h := range hs {
			h.publish([]byte("v"), fmt.Sprintf("/%s/%d", h.name, i))
		}
	}
	eventually(t, equal(hs[0], hs[1]), "the others go on")
	if equal(hs[0], hs[2])() || !hs[2].node.Paused() {
		t.Fatal("the paused agent got blocks")
	}
	hs[2].node.Resume()
	eventually(t, equal(hs...), "equal after resume")
}

func TestStopBeforeItHasBegunIsClean(t *testing.T) {
	n, err := New(Options{Key: testKey(t), Network: testNetwork})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := n.Run(ctx, newFake(testKey(t), nil)); err != nil {
		t.Error(err)
	}
}

func TestCleanStop(t *testing.T) {
	a, b := pair(t, nil)
	for i := range 100 {
		a.publish([]byte("v"), fmt.Sprintf("/x/%d", i))
	}
	b.stop() // fails the test if it takes more than 2 s
	a.stop()
	a.node.Publish(record.Outgoing{})
	a.node.PolicyChanged()
	a.node.Pause()
	_ = a.node.Peers()
	if err := a.node.Run(context.Background(), a.fakeReplica); err == nil {
		t.Error("a node ran twice")
	}
	stacks := make([]byte, 4<<20)
	eventually(t, func() bool {
		return !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("p2p.(*Node)."))
	}, "no goroutine is left")
}

func TestRefusedOptions(t *testing.T) {
	if _, err := New(Options{Key: testKey(t), Bootstrap: []string{"nonsense"}}); err == nil {
		t.Error("bad bootstrap address is accepted")
	}
	if _, err := New(Options{}); err == nil || errors.Is(err, ErrPortInUse) {
		t.Errorf("no key: %v", err)
	}
}

// TestStopWithoutRoomForKnownPeers: what the file would hold can be learned again, so its loss is no failed stop.
func TestStopWithoutRoomForKnownPeers(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	key := testKey(t)
	var log lines
	a := start(t, "a", newFake(key, &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(key)}}),
		Options{PeersFile: filepath.Join(dir, "peers"), Log: log.logger()})
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	a.stop() // reports what Run returns
	if !log.has("known peers not saved") {
		t.Error("nothing was to be saved")
	}
}
