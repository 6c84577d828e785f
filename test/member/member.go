// Package member runs members of a network in this process: stores that talk with each other, without the API and the mirrors of an
// agent. Tests use it that look into a store, or put something of their own between it and the network.
package member

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// Network is what members have in common.
type Network struct {
	ID     record.NetworkID
	Admins []record.PublicKey
	Policy []byte // signed
}

// KeyOf returns a key that depends on the name alone, so that runs can be repeated.
func KeyOf(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte("syncagent member " + name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// New makes members a0, a1 and so on, with folders below dir. Each may write everything. Nothing runs yet. Networks of other names are
// other networks.
func New(dir, name string, count int) (*Network, []*Member) {
	admin := KeyOf("admin")
	genesis := record.Genesis{Nonce: sha256.Sum256([]byte(name)), Admins: []record.PublicKey{record.KeyOf(admin)}}
	n := &Network{ID: genesis.ID(), Admins: genesis.Admins}
	var identities, group strings.Builder
	members := make([]*Member, count)
	for i := range members {
		m := &Member{Network: n, Name: fmt.Sprint("a", i)}
		m.Dir, m.Key = filepath.Join(dir, m.Name), KeyOf(m.Name)
		members[i] = m
		fmt.Fprintf(&identities, "identity %s %s\n", m.Name, record.KeyOf(m.Key))
		group.WriteString(" " + m.Name)
	}
	text := fmt.Sprintf("syncagent-policy 1\nnetwork %s\nserial 1\n%sgroup @hosts%s\n@hosts peer\n@hosts / rw\nformat 1\n", n.ID, &identities, &group)
	n.Policy = acl.Sign([]byte(text), n.ID, admin)
	return n, members
}

// Member is a store and its node in the network, wired as package agent does it.
type Member struct {
	*crdtstore.Store
	Network *Network
	Name    string
	Dir     string
	Key     ed25519.PrivateKey
	Node    *p2p.Node            // nil: the store runs alone
	Metrics *prometheus.Registry // of the node

	joined atomic.Pointer[p2p.Node] // is Node, for the store, which runs already
	ends   []func() error
}

// Open runs the store with the network's policy. What Options lack is that of the member.
func (m *Member) Open(o crdtstore.Options) error {
	m.joined.Store(nil) // the node of an earlier run
	o.Dir, o.Network, o.Key, o.Admins = m.Dir, m.Network.ID, m.Key, m.Network.Admins
	toNode := func(do func(*p2p.Node)) {
		if n := m.joined.Load(); n != nil {
			do(n)
		}
	}
	o.OnCommit = func(blocks []record.Outgoing) {
		toNode(func(n *p2p.Node) {
			for _, b := range blocks {
				n.Publish(b)
			}
		})
	}
	o.OnPolicy = func() { toNode((*p2p.Node).PolicyChanged) }
	o.OnWants = func() { toNode((*p2p.Node).WantsChanged) }
	var err error
	m.Store, err = crdtstore.Open(o)
	if err != nil {
		return err
	}
	m.ends = append(m.ends, m.Store.Close)
	m.run(m.Store.Run)
	return m.SetPolicy(context.Background(), m.Network.Policy)
}

// Connect joins the network. It gets to see the store, or what stands for it.
func (m *Member) Connect(o p2p.Options, store p2p.Replica) error {
	m.Metrics = prometheus.NewRegistry()
	o.Key, o.Network, o.Name, o.Version, o.Registerer = m.Key, m.Network.ID, m.Name, "test", m.Metrics
	var err error
	m.Node, err = p2p.New(o)
	if err != nil {
		return err
	}
	m.joined.Store(m.Node)
	m.run(func(ctx context.Context) error { return m.Node.Run(ctx, store) })
	return nil
}

// run runs a part until Stop.
func (m *Member) run(part func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- part(ctx) }()
	m.ends = append(m.ends, func() error {
		cancel()
		return <-done
	})
}

// Running reports whether the member was opened and not stopped.
func (m *Member) Running() bool { return len(m.ends) > 0 }

// Stop ends what runs, the network first. It may be called twice.
func (m *Member) Stop() (err error) {
	for len(m.ends) > 0 {
		last := len(m.ends) - 1
		err = errors.Join(err, m.ends[last]())
		m.ends = m.ends[:last]
	}
	return err
}

// Connected counts the members that this one is connected to.
func (m *Member) Connected() (n int) {
	for _, p := range m.Node.Peers() {
		if p.Connected {
			n++
		}
	}
	return n
}
