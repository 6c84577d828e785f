package p2p

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/gologshim"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"

	"syncagent/internal/firstsync"
	"syncagent/internal/peeraddr"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/dial"
	"syncagent/p2p/internal/nethost"
	"syncagent/p2p/limits"
)

const (
	defaultConnections = progress.FullMesh
	defaultLinks       = 6 // about as many other hosts choose this one
	stopTimeout        = 1500 * time.Millisecond
)

// The protocols. Their numbers change only if hello itself does.
const (
	protoSync   = "/syncagent/sync/1"
	protoEntry  = "/syncagent/entry/1"
	protoPolicy = "/syncagent/policy/1"
)

// Options say how a Node is made. Key and Network are required.
type Options struct {
	Key     ed25519.PrivateKey
	Network record.NetworkID
	Name    string // sent to peers; left out unless it is at most 63 visible ASCII characters
	Version string // of the program, sent to peers
	// Listen are multiaddrs; without any the node only dials. An address that the host lacks is skipped as long as another one
	// is open, and opened when the host has it.
	Listen    []string
	Announce  []string // addresses at which others reach this agent, beside those that neighbours use: multiaddrs or host:port
	Bootstrap []string // see SetBootstrap
	// PeerBytes is how many bytes a second each peer may have this agent receive, unpack and serve for long, and 64 times as
	// many at once. Past it the peer is read and served more slowly. 0 means without limit.
	PeerBytes int64
	// Connections is how many members the node stays connected to, if so many answer; more may dial it. 0 means all in a network of up
	// to 65 members, and six in a larger one.
	Connections   int
	PeersFile     string // keeps known addresses; empty: they are not kept
	Log           *slog.Logger
	Registerer    prometheus.Registerer // nil: no metrics
	Libp2pMetrics bool                  // also those of libp2p, some 400 series
	// Alarm is called with what an operator has to look at, and with an empty message when that has ended; nil ignores it. It
	// must not block. The code may have a cause, see alarmcode.CutCause.
	Alarm func(code, message string)
	// Progress returns how far this agent is with versions of paths, at least up to the stage want, and nothing about paths that
	// asker may not read; nil answers no question. It is called often and must not wait.
	Progress func(asker record.PublicKey, of []progress.PathVersion, want progress.Stage) progress.Progress
	// Holds answers Node.Holds, with one element for each version; nil ignores the question. It may wait for the disk.
	Holds func(asker record.PublicKey, q progress.HoldsQuestion) progress.HoldsAnswer
	// Listing calls fn for every entry that this agent shows and reader may read, and returns the number of the others; nil lists
	// nothing. An error of fn ends it.
	Listing func(reader record.PublicKey, fn func(progress.PathVersion) error) (withheld int64, err error)
	// Report returns what a member may know of the state of this agent, at most 256 KiB, in a form that p2p does not know; nil
	// reports nothing. It must not wait.
	Report func(asker record.PublicKey) []byte
	// Answer is Report for a question of Node.Ask; nil ignores questions. It may wait for a quarter of a second.
	Answer func(asker record.PublicKey, question []byte) []byte
	// FirstSync is that of a new host, which the node advances; nil: this host is not new.
	FirstSync *firstsync.State
	// FoundingBar returns why a new bootstrap host must not found a network when it finds none, or "" if it may. Nil: it may.
	FoundingBar func() string
	// QUIC are more options for its sockets, for tests that put a network in memory below the host.
	QUIC []quicreuse.Option
	// DialTCP and ListenTCP do the same for TCP, which also carries probes and the handshake of strangers. Set both or none.
	DialTCP   func(ctx context.Context, hostPort string) (net.Conn, error)
	ListenTCP func(hostPort string) (net.Listener, error)
}

func (o *Options) tcp() nethost.TCP { return nethost.TCP{Dial: o.DialTCP, Listen: o.ListenTCP} }

// alarmFunc is Options.Alarm.
type alarmFunc func(code, message string)

// onChange returns what passes on the message of one alarm whenever it differs from the last. It is for one goroutine.
func (alarm alarmFunc) onChange(code string) func(message string) {
	last := ""
	return func(message string) {
		if message != last {
			last = message
			alarm(code, message)
		}
	}
}

// identity is who this host is, and what it says about itself. It never changes.
type identity struct {
	key           crypto.PrivKey // Options.Key, as libp2p takes it
	public        record.PublicKey
	id            peer.ID
	network       record.NetworkID
	name, version string // empty unless a hello can carry them
}

// Node is the network side of an agent. Its methods are safe for concurrent use.
//
// The Node itself keeps the connections: it starts and ends the session of each peer, and hands requests to its parts.
type Node struct {
	me          identity
	connections int
	host        host.Host
	replica     *lateReplica
	closePeer   func(peer.ID)
	alarm       alarmFunc
	log         *slog.Logger
	events      peerEvents

	life     *lifetime
	stages   stages
	rush     *rush
	sessions *sessionTable
	routes   *routeTable
	relayed  *relayedTable
	waiting  *waitingHosts
	book     *addrbook.Book
	limits   *limits.Members
	stats    *counters

	gate        *gater
	handshaker  *handshaker
	dialer      *dial.Dialer
	watch       *watch
	spares      *spares
	partition   *partition
	runs        *runs
	departures  *departures
	askerClocks askerClocks
	meter       *meter
	addrs       *addrExchange
	streams     *streams
	copyGuard   *copyGuard
	admission   *admission
	founder     *founder
	policies    *policyExchange
	onDemand    *onDemand
	querier     *querier
	rollCall    *rollCall
	answerer    *answerer
	syncer      *syncer
	broadcaster *broadcaster
	fetcher     *fetcher

	absent       []ma.Multiaddr   // addresses of Listen that the host lacks; owned by New, then by tickLoop
	joins        chan chan<- bool // the calls of Join
	rolesChanged pause.Signal     // the policy, its texts or the bootstrap addresses may have changed
	reconciling  sync.Mutex       // held during reconcile, and taken before mu

	mu       sync.Mutex       // held while a session begins or ends, and taken before the locks of the parts
	removing map[peer.ID]bool // former members that are being sent the reason
}

// SetLibraryLog sends the log lines of libp2p to h; it does not reach pubsub. It has to be called before the first Node is made:
// libp2p keeps the first handler that it sees.
func SetLibraryLog(h slog.Handler) { gologshim.SetDefaultHandler(h) }

// New makes the node and listens on the addresses of the options. An address that another process listens on is an error, see
// ErrPortInUse, and so is a host that has none of them. Nobody is admitted before Run.
func New(o Options) (*Node, error) {
	links := o.setDefaults()
	key, err := crypto.UnmarshalEd25519PrivateKey(o.Key)
	if err != nil || len(o.Key) != ed25519.PrivateKeySize { // libp2p also takes a longer form
		return nil, errors.New("identity key is missing")
	}
	var listenOn []ma.Multiaddr
	for _, s := range o.Listen {
		a, err := peeraddr.ParseListen(s)
		if err != nil {
			return nil, err
		}
		listenOn = append(listenOn, a)
	}
	codec.Prepare()
	self := record.KeyOf(o.Key)
	n, err := assemble(o, links, identity{key: key, public: self, id: self.PeerID(), network: o.Network, name: o.Name, version: o.Version})
	if err != nil {
		return nil, err
	}
	err = n.SetBootstrap(o.Bootstrap)
	if err == nil {
		err = n.listen(listenOn)
	}
	if err != nil {
		_ = n.host.Close()
		return nil, err
	}
	if o.Registerer != nil {
		n.stats.register(o.Registerer, func() float64 { return float64(len(n.sessions.members())) })
		registerPartition(o.Registerer, o.Network, n.partition)
	}
	return n, nil
}

// setDefaults also returns how many members the node stays connected to if it cannot dial them all.
func (o *Options) setDefaults() (links int) {
	links = o.Connections
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Connections <= 0 {
		o.Connections = defaultConnections
		links = defaultLinks
	}
	if o.Alarm == nil {
		o.Alarm = func(string, string) {}
	}
	if o.Progress == nil {
		o.Progress = func(_ record.PublicKey, of []progress.PathVersion, _ progress.Stage) progress.Progress {
			return progress.Progress{Of: make([]progress.Reached, len(of))}
		}
	}
	if o.Listing == nil {
		o.Listing = func(record.PublicKey, func(progress.PathVersion) error) (int64, error) { return 0, nil }
	}
	if o.Report == nil {
		o.Report = func(record.PublicKey) []byte { return nil }
	}
	if len(o.Name) > codec.MaxNameLen || !codec.Printable(o.Name) {
		o.Name = ""
	}
	if len(o.Version) > codec.MaxVersionLen || !codec.Printable(o.Version) {
		o.Version = ""
	}
	return links
}

// quic returns the options of QUIC, and what knocks from its sockets. There is none if the caller may bring sockets of its own.
func (o *Options) quic() (*nethost.Knocker, []quicreuse.Option) {
	if len(o.QUIC) > 0 {
		return nil, o.QUIC
	}
	knocker := &nethost.Knocker{}
	return knocker, []quicreuse.Option{knocker.Option()}
}

// SetBootstrap replaces the addresses that are dialled whatever the policy says: multiaddrs of TCP or QUIC with or without
// /p2p/ID, or host:port. Peers there that are no members get hello and policies and nothing else.
func (n *Node) SetBootstrap(addrs []string) error {
	var targets []peeraddr.Target
	var errs []error
	for _, s := range addrs {
		t, err := peeraddr.ParseBootstrap(s)
		if err != nil {
			errs = append(errs, fmt.Errorf("bootstrap %w", err))
			continue
		}
		if t.ID != n.me.id { // one list for all hosts names this one too
			targets = append(targets, t)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	n.gate.setBootstrap(targets)
	n.founder.noteBootstrap(len(targets) < len(addrs) || len(addrs) == 0)
	n.dialer.Wake()
	n.rolesChanged.Notify()
	return nil
}

// Run serves and syncs until ctx ends, then closes everything within 2 seconds. It may be called once, and returns nil after
// a clean stop.
func (n *Node) Run(ctx context.Context, r Replica) error {
	if !n.life.begin(func() { n.replica.Replica = r }) {
		return errors.New("network node cannot run twice")
	}
	n.syncer.noteBlocks()
	n.copyGuard.waitWhileCloned(ctx)
	if _, err := n.addrs.refresh(); err != nil {
		return errors.Join(err, n.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends gossip that started only in part
	gossip, t, err := n.broadcaster.joinTopic(ctx, n.host)
	if err != nil && ctx.Err() != nil {
		return n.Close() // ctx ended before it had begun
	}
	if err != nil {
		return errors.Join(err, n.Close())
	}
	n.handle(ctx, protoPolicy, bootstrap, n.policies.serve)
	n.handle(ctx, protoSync, member, n.serveMember)
	n.handle(ctx, protoRelay, member, n.serveMember)
	n.handle(ctx, protoEntry, member, n.serveMember)
	n.host.Network().Notify(&network.NotifyBundle{
		ConnectedF:    func(_ network.Network, c network.Conn) { go n.closeOlder(ctx, c); n.connected(ctx, c.RemotePeer()) },
		DisconnectedF: func(_ network.Network, c network.Conn) { n.disconnected(c.RemotePeer()) },
	})
	n.gate.open()

	spokes := &spokes{sessions: n.sessions, loaded: n.isLoaded, pulled: n.syncer.takePulled, gossip: gossip, fed: map[peer.ID]bool{}}
	mender := &mender{host: n.host, topic: t, sessions: n.sessions, loaded: n.isLoaded, log: n.log}
	var loops sync.WaitGroup // none of them can fail: what goes wrong with a peer is tried again
	defer loops.Wait()
	for _, loop := range []func(context.Context){
		n.dialer.Run, n.followPolicy, n.tickLoop, n.addrs.saveLoop, n.syncer.run, n.fetcher.run,
		n.admission.joinLoop, n.admission.offerLoop, n.admission.absentLoop, n.admission.proofLoop, n.admission.meetLoop,
		n.founder.run, n.rollCall.run, n.partition.run, spokes.run, mender.run, n.serveJoins,
	} {
		loops.Go(func() { loop(ctx) })
	}
	loops.Go(func() { n.broadcaster.run(ctx, t, n.reconcile) })
	for _, sk := range n.newSeekers(r) {
		loops.Go(func() { sk.run(ctx) })
	}
	<-ctx.Done()
	return n.Close()
}

// Close stops listening and closes all connections. Run calls it; it is for nodes that never ran.
func (n *Node) Close() error {
	if !n.life.end() {
		return nil
	}
	done := make(chan error, 1)
	go func() {
		_ = n.host.Network().Close() // first: what the host waits for may use connections
		err := n.host.Close()
		n.life.wait()
		n.events.Close()
		n.addrs.saveBook() // on a full disk, too, an agent stops cleanly
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		n.log.Warn("network closed before all connections ended")
		return nil
	}
}

// Self returns the identity of this agent.
func (n *Node) Self() record.PublicKey { return n.me.public }

// Addrs returns the addresses of this agent, each with its peer ID.
func (n *Node) Addrs() []string {
	var out []string
	for _, a := range n.addrs.own() {
		out = append(out, a.String()+"/p2p/"+n.me.public.String())
	}
	return out
}

// BootstrapIsSelf reports whether all bootstrap addresses have turned out to lead to this host and no other.
func (n *Node) BootstrapIsSelf() bool { return n.dialer.BootstrapIsSelf() }

// Pause closes all connections and refuses and makes no new ones until Resume.
func (n *Node) Pause() {
	n.gate.setPaused(true)
	for _, p := range n.host.Network().Peers() {
		n.closePeer(p)
	}
	n.log.Info("peers paused")
}

// Resume ends Pause. It also lets a copied host connect, if its original no longer runs.
func (n *Node) Resume() {
	n.gate.setPaused(false)
	n.copyGuard.resume()
	n.dialer.Wake()
	n.log.Info("peers resumed")
}

// Paused reports whether Pause is in force.
func (n *Node) Paused() bool { return n.gate.Paused() }

// PolicyChanged notifies the node that another policy is in force or that there are new texts to send on. The node closes the
// connections of peers that lost their membership, and notifies the others.
func (n *Node) PolicyChanged() {
	n.policies.noteChange()
	n.founder.lookAgain()
	n.rolesChanged.Notify()
}

// WantsChanged notifies the node that the replica wants entries or chunks.
func (n *Node) WantsChanged() { n.fetcher.noteWants() }
