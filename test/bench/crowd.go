package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/agent"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/test/member"
	"syncagent/test/process"
)

const crowdMembers = 1000

// crowd is many members in this process, each with a node and a socket of its own. They share one store and do not listen, so they
// cost little, and are connected to their bootstrap agent alone.
type crowd struct {
	*crdtstore.Store
	ingested atomic.Int64 // blocks that the nodes have got by gossip
}

// Unknown lets each node take a gossiped block, although the store has it from the first one.
func (c *crowd) Unknown(blocks []record.Digest) ([]record.Digest, error) { return blocks, nil }

// Ingest counts the blocks.
func (c *crowd) Ingest(ctx context.Context, from record.PublicKey, parcels []record.Parcel) (record.Ingested, error) {
	for _, p := range parcels {
		if p.Block != nil {
			c.ingested.Add(1)
		}
	}
	return c.Store.Ingest(ctx, from, parcels)
}

// crowded measures a real agent that is the bootstrap address of many members. It fails if the agent loses a connection.
func crowded(dir string, _ sizes, r results) error {
	const puts = 10
	members, rest := scaled(crowdMembers), time.Duration(scaled(10_000))*time.Millisecond
	hub, err := startHub(members)
	check(err)
	var c *crowd
	connecting, err := processorFor(hub, func() (err error) {
		c, err = startCrowd(dir, hub, members)
		time.Sleep(rest / 2) // greetings follow the connection
		return err
	})
	check(err)
	lostBefore, err := lostConnections(hub) // the first member connects again when it has the policy
	check(err)
	resting, err := processorFor(hub, func() error { time.Sleep(rest); return nil })
	check(err)
	began := time.Now()
	putting, err := processorFor(hub, func() error { return c.receive(hub, puts, members) })
	check(err)
	share := resting.Seconds() / rest.Seconds()
	putting -= time.Duration(share * float64(time.Since(began)))
	lost, err := lostConnections(hub)
	check(err)
	if lost > lostBefore {
		return fmt.Errorf("the agent has lost %d connections", lost-lostBefore)
	}
	r["crowd memory"], r["crowd rest"] = memoryOf(hub, "VmRSS"), 100*share
	r["crowd connection"], r["crowd put"] = milliseconds(connecting)/float64(members), milliseconds(max(putting, 0))/puts
	return nil
}

func lostConnections(h *process.Host) (int, error) {
	log, err := os.ReadFile(h.Log())
	return strings.Count(string(log), "peer disconnected"), err
}

func crowdName(i int) string { return fmt.Sprint("m", i) }

// startHub starts an agent whose policy has the members of a crowd.
func startHub(members int) (*process.Host, error) {
	if err := buildProgram(); err != nil {
		return nil, err
	}
	process.Patience = patience
	f := process.NewFleet(&measured, "hub")
	for i := range members {
		f.Extra = append(f.Extra, fmt.Sprint("identity ", crowdName(i), " ", record.KeyOf(member.KeyOf(crowdName(i)))))
	}
	f.StartWith("* peer", "* / rw")
	return f.Hosts[0], nil
}

// startCrowd runs the members until the figure is measured, and waits until the hub is connected to all.
func startCrowd(dir string, hub *process.Host, members int) (*crowd, error) {
	store, network, err := openStoreFor(dir, hub)
	if err != nil {
		return nil, err
	}
	c := &crowd{Store: store}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	measured.Cleanup(func() {
		cancel()
		running.Wait()
		_ = store.Close()
	})
	running.Go(func() { _ = store.Run(ctx) }) // if a part fails, the waits below do
	address := hub.Listen[0] + "/p2p/" + strings.Fields(hub.Identity)[2]
	for i := range members {
		n, err := p2p.New(p2p.Options{Key: member.KeyOf(crowdName(i)), Network: network, Bootstrap: []string{address}})
		if err != nil {
			return nil, err
		}
		running.Go(func() { _ = n.Run(ctx, c) })
		if i == 0 { // it fetches the policy for all
			if err := process.Await(patience, 10*time.Millisecond, c.hasPolicy); err != nil {
				return nil, err
			}
			n.PolicyChanged()
		}
		time.Sleep(10 * time.Millisecond)
	}
	return c, process.Await(patience, time.Second, func() error {
		connected, err := hub.Connected()
		if err == nil && connected < members {
			err = fmt.Errorf("%d of %d members are connected", connected, members)
		}
		return err
	})
}

// openStoreFor opens an empty store in the network of a host.
func openStoreFor(dir string, h *process.Host) (*crdtstore.Store, record.NetworkID, error) {
	config, err := agent.LoadConfig(h.Config(), nil)
	if err != nil {
		return nil, record.NetworkID{}, err
	}
	network, networkErr := record.ParseNetworkID(config.Network)
	admin, err := record.ParsePublicKey(config.Admins[0])
	if err := errors.Join(networkErr, err); err != nil {
		return nil, network, err
	}
	store, err := crdtstore.Open(crdtstore.Options{Dir: dir, Network: network, Key: member.KeyOf(crowdName(0)), Admins: []record.PublicKey{admin}})
	return store, network, err
}

func (c *crowd) hasPolicy() error {
	if !c.Rights().Member(record.KeyOf(member.KeyOf(crowdName(0)))) {
		return errors.New("the crowd has no policy yet")
	}
	return nil
}

// receive puts values at the hub, one after the other, and waits until each has reached all members.
func (c *crowd) receive(hub *process.Host, puts, members int) error {
	for i := range puts {
		before := c.ingested.Load()
		if err := put(hub, fmt.Sprint("/put/", i)); err != nil {
			return err
		}
		err := process.Await(time.Minute, 10*time.Millisecond, func() error {
			if got := c.ingested.Load() - before; got < int64(members) {
				return fmt.Errorf("a put has reached %d of %d members", got, members)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// processorFor returns the processor time that an agent uses while something is done.
func processorFor(h *process.Host, do func() error) (time.Duration, error) {
	before, err := costsOf(h)
	if err != nil {
		return 0, err
	}
	if err := do(); err != nil {
		return 0, err
	}
	after, err := costsOf(h)
	return after.processor - before.processor, err
}
