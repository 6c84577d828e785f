package main

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/keys"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/test/aged"
	"syncagent/test/process"
)

const (
	agedBackends, agedFleet = 100, 200

	renewEvery   = 20 * time.Second
	compactEvery = 15 * time.Hour // then a backend has used up its share of the garbage that 100 members may keep
	newestKept   = 11             // renewals that a compaction repeats, beside the first
)

func ageStages() []stage {
	return []stage{{[]job{
		{"age: day eight", 10 * time.Minute, dayEight},
		{"age: a year", 10 * time.Minute, joinAfterAYear},
		{"age: deploys", 10 * time.Minute, joinAfterDeploys},
	}, together}}
}

// agedHost is a stopped agent with a permanent invitation, by which generated hosts become members.
type agedHost struct {
	*process.Host
	invitation string
	token      *acl.Token
	inviter    ed25519.PrivateKey
}

func newAgedHost(name string) agedHost {
	check(buildProgram())
	process.Patience = patience
	h := agedHost{Host: process.NewHosts(&measured, name)[0]}
	process.Join(&measured, h.Host).Start()
	h.invitation = h.Must("acl", "invite", "@hosts", "--permanent", "--hosts", "1000")
	h.Stop()
	var err error
	h.token, _, h.inviter, err = acl.ParseInvitation(h.invitation)
	check(err)
	return h
}

// invite returns a host that has been a member for some time, and its sightings.
func (h agedHost) invite(number int, age time.Duration) (*aged.Host, []aged.Write) {
	_, key, err := ed25519.GenerateKey(nil)
	check(err)
	now := time.Now()
	host := aged.NewHost(h.token.Network, key, now.Add(-age))
	return host, host.Invited(h.inviter, fmt.Sprint("web", number), now.Add(-age), now)
}

// withStore runs the store of a stopped agent in this process. The clock may be nil.
func withStore(h *process.Host, token *acl.Token, clock crdtstore.Clock, do func(s *crdtstore.Store, ingest func([]record.Parcel))) {
	key, err := keys.Load(filepath.Join(h.Dir, "identity.key"))
	check(err)
	store, err := crdtstore.Open(crdtstore.Options{Dir: h.Data(), Network: token.Network, Key: key, Admins: token.Admins, Clock: clock})
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- store.Run(ctx) }()
	defer func() { stop(); check(<-ended); check(store.Close()) }()
	do(store, func(parcels []record.Parcel) {
		for some := range slices.Chunk(parcels, 1500) {
			r, err := store.Ingest(ctx, record.KeyOf(key), some)
			check(errors.Join(err, r.Invalid))
		}
	})
}

// firstSync returns the processor time that a new host needs to get everything from an old one.
func firstSync(fresh, old *process.Host, invitation string) time.Duration {
	file := filepath.Join(old.Dir, "invitation")
	check(os.WriteFile(file, []byte(invitation), 0o600))
	fresh.Must("join", "@"+file, "--dir", fresh.Dir, "--name", fresh.Name, "--listen", fresh.Listen[0])
	fresh.Start()
	check(process.Await(patience, time.Second, func() error { return process.Equal(old, fresh) }))
	joining, err := costsOf(fresh)
	check(err)
	return joining.processor
}

// joinAfterAYear measures the first sync in a fleet whose hosts have published nothing but heartbeats.
func joinAfterAYear(_ string, _ sizes, r results) error {
	old := newAgedHost("old")
	withStore(old.Host, old.token, nil, func(_ *crdtstore.Store, ingest func([]record.Parcel)) {
		for i := range scaled(agedFleet) {
			host, sightings := old.invite(i, 365*24*time.Hour)
			ingest(host.Publish(sightings, aged.Single))
		}
	})
	old.Start()
	r["year sync"] = firstSync(process.NewHosts(&measured, "new")[0], old.Host, old.invitation).Seconds()
	return nil
}

// backend is a generated host that renews its address.
type backend struct {
	*aged.Host
	series    aged.Series
	lasting   []aged.Write // its sightings and its first put
	next      time.Time    // of its next renewal
	compacted time.Time
}

// renewUntil returns the blocks of the next renewals.
func (b *backend) renewUntil(end time.Time) []record.Parcel {
	writes := b.Puts(b.series, b.next, end)
	b.next = b.next.Add(time.Duration(len(writes)) * renewEvery)
	return b.Publish(writes, aged.Single)
}

func (b *backend) compact() []record.Parcel {
	b.compacted = b.next
	return b.Compact(b.next, slices.Concat(b.lasting, b.Puts(b.series, b.next.Add(-newestKept*renewEvery), b.next)))
}

// addBackends gives a host what backends of some age publish. They have compacted at evenly spread times, if they are old enough.
func (h agedHost) addBackends(age time.Duration) (all []*backend) {
	count, now := scaled(agedBackends), time.Now()
	withStore(h.Host, h.token, nil, func(s *crdtstore.Store, ingest func([]record.Parcel)) {
		for i := range count {
			host, sightings := h.invite(i, age)
			began := now.Add(-age)
			b := &backend{Host: host, next: began, compacted: began}
			b.series = aged.Series{Path: fmt.Sprint("/backends/web/", i), Value: address(i), Every: renewEvery, TTL: time.Minute}
			b.lasting = slices.Concat(sightings, b.Puts(b.series, began, began.Add(renewEvery)))
			ingest(b.Publish(sightings, aged.Packed))
			if age > compactEvery {
				b.next = now.Add(-compactEvery * time.Duration(i+1) / time.Duration(count))
				ingest(b.compact())
			}
			ingest(b.renewUntil(now))
			all = append(all, b)
		}
		awaitSweep(s)
	})
	return all
}

// awaitSweep waits until a store has dropped the chains that were replaced.
func awaitSweep(s *crdtstore.Store) {
	for {
		time.Sleep(2 * time.Second) // a sweep begins a second after its mark
		if s.Compacting().Doing == "" {
			return
		}
	}
}

// steppedClock stands still until it is moved.
type steppedClock struct {
	began  time.Time
	passed atomic.Int64
}

func (c *steppedClock) Now() (time.Time, time.Duration) {
	passed := time.Duration(c.passed.Load())
	return c.began.Add(passed), passed
}

// hourOf returns the processor time that the store of a host needs for the next hour of its backends, in virtual time.
func (h agedHost) hourOf(all []*backend) (took time.Duration) {
	clock, step := &steppedClock{began: time.Now()}, renewEvery/time.Duration(len(all))
	deliveries := make([][]record.Parcel, time.Hour/step)
	for i := range deliveries {
		b := all[i%len(all)]
		deliveries[i] = b.renewUntil(clock.began.Add(time.Duration(i+1) * step))
		if b.next.Sub(b.compacted) > compactEvery {
			deliveries[i] = append(deliveries[i], b.compact()...)
		}
	}
	withStore(h.Host, h.token, clock, func(s *crdtstore.Store, ingest func([]record.Parcel)) {
		before := processorTime()
		for _, parcels := range deliveries {
			clock.passed.Add(int64(step))
			ingest(parcels)
		}
		awaitSweep(s)
		took = processorTime() - before
		if shown := s.Stats().Entries; shown != int64(len(all)) {
			measured.Fatalf("%d of %d backends are shown", shown, len(all))
		}
	})
	return took
}

// reviewAll starts the agent, and has it go through all histories at once. It returns its peak memory without mapped files.
func (h agedHost) reviewAll() (peak float64) {
	h.Start()
	defer h.Stop()
	done := make(chan error, 1)
	go func() {
		_, err := h.Client.Storage.Compact(context.Background(), connect.NewRequest(&apiv1.CompactRequest{}))
		done <- err
	}()
	for {
		peak = max(peak, memoryOf(h.Host, "RssAnon"))
		select {
		case err := <-done:
			check(err)
			return peak
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// dayEight measures a reader of backends that have run for eight days, beside one whose backends have run for an hour.
func dayEight(_ string, _ sizes, r results) error {
	young := newAgedHost("young")
	r["day one processor"] = young.hourOf(young.addBackends(time.Hour)).Seconds()

	old := newAgedHost("old")
	all := old.addBackends(8 * 24 * time.Hour)
	r["day eight memory"] = old.reviewAll()
	r["day eight processor"] = old.hourOf(all).Seconds()
	withStore(old.Host, old.token, nil, func(s *crdtstore.Store, ingest func([]record.Parcel)) {
		for _, b := range all {
			ingest(b.compact())
		}
		if _, err := s.Compact(context.Background()); !errors.Is(err, crdtstore.ErrHistoryStays) { // its own chain need not go
			check(err)
		}
		disk, err := diskUse(old.Data())
		check(err)
		r["day eight disk"] = megabytes(disk)
	})
	return nil
}
