package fake

import (
	"context"
	"errors"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// Network is a fleet.Peers whose hosts never answer.
type Network struct {
	mu     sync.Mutex
	paused bool
}

func (n *Network) set(paused bool) { n.mu.Lock(); n.paused = paused; n.mu.Unlock() }

// Pause implements fleet.Peers.
func (n *Network) Pause() { n.set(true) }

// Resume implements fleet.Peers.
func (n *Network) Resume() { n.set(false) }

// Paused implements fleet.Peers.
func (n *Network) Paused() bool { n.mu.Lock(); defer n.mu.Unlock(); return n.paused }

// Compare implements fleet.Peers.
func (*Network) Compare(context.Context, record.PublicKey, func(bool, int)) (p2p.Comparison, error) {
	return p2p.Comparison{}, errors.New("not connected")
}

// Follow implements fleet.Peers.
func (*Network) Follow(ctx context.Context, _ record.PublicKey, _ []progress.PathVersion, _ progress.Stage) (progress.Progress, error) {
	<-ctx.Done()
	return progress.Progress{}, errors.New("not connected")
}

// Reach implements fleet.Peers.
func (*Network) Reach(context.Context, record.PublicKey) error { return nil }

// Report implements fleet.Peers.
func (*Network) Report(context.Context, record.PublicKey) ([]byte, error) {
	return nil, errors.New("not connected")
}

// Ask is a hostquestion.Transport.
func (*Network) Ask(context.Context, record.PublicKey, []byte) ([]byte, error) {
	return nil, p2p.ErrNotConnected
}

// Echo implements fleet.Peers.
func (*Network) Echo(context.Context, record.PublicKey) error { return p2p.ErrNotConnected }

// CatchUpWith implements fleet.Peers.
func (*Network) CatchUpWith(context.Context, record.PublicKey) error { return p2p.ErrNotConnected }

// WithPatience implements fleet.Peers.
func (*Network) WithPatience(ctx context.Context, _ record.PublicKey, usual time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, usual)
}

// AskerSkew implements fleet.Peers.
func (*Network) AskerSkew(record.PublicKey) (time.Duration, bool) { return 0, false }

// MemberAddrs implements fleet.Peers.
func (*Network) MemberAddrs() []string { return nil }

// Hear implements fleet.Peers.
func (*Network) Hear(record.PublicKey) {}

// Heard implements fleet.Peers.
func (*Network) Heard() map[record.PublicKey]time.Time { return nil }

// LastHeard implements fleet.Peers.
func (*Network) LastHeard() map[record.PublicKey]time.Time { return nil }

// CutOff implements fleet.Peers.
func (*Network) CutOff() []string { return nil }

// Sparse implements fleet.Peers.
func (*Network) Sparse() bool { return false }

// DialRest implements fleet.Peers.
func (*Network) DialRest(context.Context) {}

// Undialled implements fleet.Peers.
func (*Network) Undialled(context.Context) []record.PublicKey { return nil }

// Waiting implements fleet.Peers.
func (*Network) Waiting() []*apiv1.WaitingHost { return nil }

// Addrs implements fleet.Peers.
func (*Network) Addrs() []string { return []string{"/ip4/127.0.0.1/tcp/1"} }

// Peers implements fleet.Peers.
func (*Network) Peers() []*apiv1.Peer {
	skew := 1.5
	return []*apiv1.Peer{{PeerId: "12D3x", Connected: true, ClockSkewMs: &skew}, {PeerId: "12D3y"}}
}

// SamplePeers are the peers of SampleNetwork.
var SamplePeers = map[string]string{
	"web2": "12D3KooWQn4tENiQCvGnGqXJ5p3QT1RpfsoviHZKJfr2DfeQ168q",
	"db1":  "12D3KooWPu3aQMyDpmz3keEdvgJERr1ttCjxnH68Vj3XdVQYZ9N5",
	"db2":  "12D3KooWRm8rQMyDpmz3keEdvgJERr1ttCjxnH68Vj3XdVQYZ9N5",
}

// SampleNetwork is a Network with two connected members, and one that is away.
type SampleNetwork struct{ Network }

// Peers implements fleet.Peers.
func (*SampleNetwork) Peers() []*apiv1.Peer {
	ms := func(v float64) *float64 { return &v }
	return []*apiv1.Peer{
		{PeerId: SamplePeers["web2"], Alias: "web2", Connected: true, Equal: true, RttMs: ms(0.4), ClockSkewMs: ms(38), PolicySerial: 42, Version: "0.1.0", Addr: "/ip4/10.0.0.12/udp/7424/quic-v1"},
		{PeerId: SamplePeers["db1"], Alias: "db1", Connected: true, Equal: true, RttMs: ms(12.25), ClockSkewMs: ms(-4), PolicySerial: 42, Version: "0.1.0", Addr: "/ip6/2001:db8::5/tcp/7424"},
		{PeerId: SamplePeers["db2"], Alias: "db2", Addr: "/dns4/db2/tcp/7424"},
	}
}
