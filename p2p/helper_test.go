package p2p

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/nethost"
)

// TestMain lets all parallel tests run at a time, however few cores there are: they are those that wait for timeouts. It makes
// what all nodes share outside of the bubbles of virtual time.
func TestMain(m *testing.M) {
	flag.Parse()
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	codec.Prepare()
	SetLibraryLog(slog.DiscardHandler) // an error for each connection in memory would bury the failures
	m.Run()
}

// testLog writes the log lines of nodes to the log of the test if SYNCAGENT_TEST_LOG is set.
type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if os.Getenv("SYNCAGENT_TEST_LOG") != "" {
		l.t.Log(strings.TrimSpace(string(b)))
	}
	return len(b), nil
}

func testLogger(t testing.TB, name string) *slog.Logger {
	return slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelDebug})).With("node", name)
}

func testKey(t testing.TB) ed25519.PrivateKey {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// libraryKey returns a key as libp2p takes it.
func libraryKey(key ed25519.PrivateKey) crypto.PrivKey {
	return must(crypto.UnmarshalEd25519PrivateKey(key))
}

// agent is a running node with its replica.
type agent struct {
	*fakeReplica
	t    testing.TB
	name string
	o    Options
	stop func()
}

// start runs a node, on a new machine unless o is of an earlier run in virtual time.
func start(t testing.TB, name string, r *fakeReplica, o Options) *agent {
	t.Helper()
	o.Key, o.Network, o.Name, o.Version = r.key, testNetwork, name, "test"
	if o.Log == nil {
		o.Log = testLogger(t, name)
	}
	o.Progress = r.progress
	if o.DialTCP == nil {
		tcp, addrs := machine(t)
		o.DialTCP, o.ListenTCP = tcp.Dial, tcp.Listen
		if o.Listen == nil {
			o.Listen = addrs
		}
	}
	n, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	r.mu.Lock()
	r.node = n
	r.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx, r) }()
	h := &agent{fakeReplica: r, t: t, name: name, o: o}
	stopped := false
	h.stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("%s: run: %v", name, err)
			}
		case <-time.After(30 * time.Second):
			t.Errorf("%s: run did not end", name)
		}
	}
	t.Cleanup(h.stop)
	// A peer that dials sooner is refused by TCP and may get through by QUIC. It then closes that connection for the sake of TCP, in the
	// middle of the test. Virtual time has no QUIC, and a node with a file of peers may be a copy, which never opens.
	if simulationOf(t) == nil && o.PeersFile == "" {
		eventually(t, n.gate.isOpen, "%s takes connections", name)
	}
	return h
}

// testMembers makes keys, and a policy that names them.
func testMembers(t testing.TB, n int) (keys []ed25519.PrivateKey, policy *fakePolicy) {
	t.Helper()
	policy = &fakePolicy{Number: 1}
	for range n {
		keys = append(keys, testKey(t))
		policy.Keys = append(policy.Keys, record.KeyOf(keys[len(keys)-1]))
	}
	return keys, policy
}

// cluster starts n members with the first one as their bootstrap peer, and waits until all are connected.
func cluster(t testing.TB, n int) []*agent {
	t.Helper()
	keys, policy := testMembers(t, n)
	var hs []*agent
	for i, k := range keys {
		o := Options{}
		if i > 0 {
			o.Bootstrap = hs[0].node.Addrs()
		}
		hs = append(hs, start(t, fmt.Sprintf("n%d", i), newFake(k, policy), o))
	}
	for _, h := range hs {
		eventually(t, func() bool { return connectedPeers(h) == n-1 }, "%s connects to all", h.name)
	}
	return hs
}

func connectedPeers(h *agent) int {
	n := 0
	for _, p := range h.node.Peers() {
		if p.Connected {
			n++
		}
	}
	return n
}

// eventually waits until ok returns true. It fails the test after far longer than that should take.
func eventually(t testing.TB, ok func() bool, format string, args ...any) {
	t.Helper()
	eventuallyIn(t, 3*time.Minute, ok, format, args...) // machines are slow
}

func eventuallyIn(t testing.TB, limit time.Duration, ok func() bool, format string, args ...any) {
	t.Helper()
	deadline := time.NewTimer(limit)
	defer deadline.Stop()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	began := time.Now()
	for !ok() {
		select {
		case <-deadline.C:
			t.Fatalf("not within %v: %s", limit, fmt.Sprintf(format, args...))
		case <-tick.C:
		}
	}
	t.Logf("%v until: %s", time.Since(began).Round(time.Millisecond), fmt.Sprintf(format, args...))
}

func equal(hs ...*agent) func() bool {
	return func() bool {
		for _, h := range hs[1:] {
			if h.BlockDigest() != hs[0].BlockDigest() {
				return false
			}
		}
		return true
	}
}

// lines is a log that tests can search.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) has(s string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), s)
}

func (l *lines) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// rawPeer returns a libp2p host that is no agent and keeps none of our rules.
func rawPeer(t *testing.T, key ed25519.PrivateKey) host.Host {
	t.Helper()
	tcp, _ := machine(t)
	h, err := nethost.New(libraryKey(key), nil, "raw", nil, tcp, nil, func(context.Context, sec.SecureConn) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	ignoreStreams(h)
	return h
}

// ignoreStreams has a host take the streams of agents, and say nothing on them. If it refused them, an agent would hang up within two seconds.
func ignoreStreams(h host.Host) {
	for _, proto := range []protocol.ID{protoSync, protoEntry, protoPolicy} {
		h.SetStreamHandler(proto, func(s network.Stream) { _, _ = io.Copy(io.Discard, s) })
	}
}

func addrInfo(t *testing.T, addr string) peer.AddrInfo {
	t.Helper()
	i, err := peer.AddrInfoFromString(addr)
	if err != nil {
		t.Fatal(err)
	}
	return *i
}

// pair starts two members and waits until they are connected. Edit may change the policy before.
func pair(t *testing.T, edit func(p *fakePolicy, a, b record.PublicKey)) (a, b *agent) {
	t.Helper()
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	if edit != nil {
		edit(policy, policy.Keys[0], policy.Keys[1])
	}
	a = start(t, "a", newFake(ka, policy), Options{})
	b = start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 1 && connectedPeers(b) == 1 }, "a and b connect")
	return a, b
}

// hostPort returns a TCP multiaddr, which may have a host name, as net.Dial takes it.
func hostPort(a ma.Multiaddr) (string, error) {
	if len(a) < 2 {
		return "", fmt.Errorf("address %s: no host and port", a)
	}
	return net.JoinHostPort(a[0].Value(), a[1].Value()), nil
}

// hostPortOf returns the TCP address of an agent as host:port.
func hostPortOf(t *testing.T, h *agent) string {
	t.Helper()
	for _, s := range h.node.Addrs() {
		a := ma.StringCast(s)
		if peeraddr.Transport(a) == "tcp" {
			hp, err := hostPort(a)
			if err != nil {
				t.Fatal(err)
			}
			return hp
		}
	}
	t.Fatal("no tcp address")
	return ""
}

// sendTo returns what sends the frames of a codec.ParcelWriter.
func sendTo(f *codec.Conn) func(raw []byte) error {
	return func(raw []byte) error { return f.Write(codec.FrameParcels, codec.Compress(raw)) }
}

// sneak opens a stream from one agent to another beside the sender's own streams. Both have said hello.
func sneak(t *testing.T, from, to *agent, proto protocol.ID) *codec.Conn {
	t.Helper()
	f, _ := sneakStream(t, from, to, proto)
	return f
}

// sneakStream is sneak for tests that end the stream themselves.
func sneakStream(t *testing.T, from, to *agent, proto protocol.ID) (*codec.Conn, network.Stream) {
	t.Helper()
	eventually(t, func() bool { return from.node.sessions.of(to.self.PeerID()) != nil }, "%s knows that it is connected", from.name)
	s, err := from.node.host.NewStream(network.WithNoDial(t.Context(), "test"), to.self.PeerID(), proto)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Reset() })
	f := codec.NewConn(s, nil)
	if err := f.Write(codec.FrameHello, from.node.streams.hello(false).Encode()); err != nil {
		t.Fatal(err)
	}
	if kind, _, err := f.Read(time.Minute); err != nil || kind != codec.FrameHello {
		t.Fatalf("hello: frame %d, %v", kind, err)
	}
	return f, s
}

// meet connects a raw peer to an agent. It first waits until that runs: after a refusal, libp2p dials no more for five seconds.
func meet(t *testing.T, x host.Host, a *agent) {
	t.Helper()
	eventually(t, a.node.gate.admits, "%s runs", a.name)
	eventually(t, func() bool {
		return x.Connect(t.Context(), addrInfo(t, a.node.Addrs()[0])) == nil && a.node.sessions.of(x.ID()) != nil
	}, "x connects")
}

// joinRaw connects a raw peer to an agent and joins the topic.
func joinRaw(t *testing.T, a *agent, x host.Host) *pubsub.Topic {
	t.Helper()
	meet(t, x, a)
	ps, err := pubsub.NewGossipSub(t.Context(), x, pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign), pubsub.WithFloodPublish(true))
	if err != nil {
		t.Fatal(err)
	}
	topic, err := ps.Join(a.node.broadcaster.topicName())
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return len(topic.ListPeers()) > 0 }, "x sees a's subscription")
	return topic
}

// subscribe joins the topic of an agent with a raw peer.
func subscribe(t *testing.T, x host.Host, a *agent) (*pubsub.Topic, *pubsub.Subscription) {
	t.Helper()
	ps, err := pubsub.NewGossipSub(t.Context(), x, pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign))
	if err != nil {
		t.Fatal(err)
	}
	topic, err := ps.Join(a.node.broadcaster.topicName())
	if err != nil {
		t.Fatal(err)
	}
	sub, err := topic.Subscribe()
	if err != nil {
		t.Fatal(err)
	}
	return topic, sub
}

// count reads a counter of a node.
func count(t *testing.T, c prometheus.Counter) int {
	t.Helper()
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		t.Fatal(err)
	}
	return int(m.GetCounter().GetValue())
}

// limited returns how often peers were past a limit of a node.
func limited(t *testing.T, n *Node, name string) int {
	t.Helper()
	return count(t, n.stats.limited.WithLabelValues(name))
}

// pipe is a stream without deadlines.
type pipe struct {
	io.Reader
	io.Writer
}

func (pipe) SetReadDeadline(time.Time) error  { return nil }
func (pipe) SetWriteDeadline(time.Time) error { return nil }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
