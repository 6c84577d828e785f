package e2e

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/keys"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
	"syncagent/test/process"
)

// BenchmarkPastHosts reports what invited hosts cost that came and went within two years: the processor time of a new host that gets
// everything from one peer, and the processor and memory of both agents at rest. It fails if a command does.
func BenchmarkPastHosts(b *testing.B) {
	for _, hosts := range []int{1000, 10_000} {
		b.Run(fmt.Sprintf("hosts=%d", hosts), func(b *testing.B) {
			for b.Loop() {
				both := process.NewHosts(b, "old", "new")
				old, fresh := both[0], both[1]
				process.Join(b, old).Start()
				invitation := old.Must("acl", "invite", "@hosts", "--until", "3650d")
				old.Stop()
				addPastHosts(b, old, invitation, hosts)
				old.Start()

				file := filepath.Join(old.Dir, "invitation")
				if err := os.WriteFile(file, []byte(invitation), 0o600); err != nil {
					b.Fatal(err)
				}
				fresh.Must("join", "@"+file, "--dir", fresh.Dir, "--name", fresh.Name, "--listen", fresh.Listen[0])
				fresh.Start()
				if err := process.Await(10*time.Minute, time.Second, func() error { return process.Equal(old, fresh) }); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(processorTime(fresh).Seconds(), "join-cpu-s")
				if got := fresh.Status().GetEntries(); got != int64(hosts) {
					b.Fatalf("the new host shows %d values", got)
				}

				b.ReportMetric(restingMemory(fresh)/(1<<20), "joined-MiB")
				before, began := processorTime(old), time.Now()
				b.ReportMetric(restingMemory(old)/(1<<20), "rest-MiB")
				b.ReportMetric(100*float64(processorTime(old)-before)/float64(time.Since(began)), "rest-cpu-%")
				for _, command := range []string{"hosts", "acl show", "acl pending", "acl invite", "acl invite @hosts", "acl retire invite-hosts-2", "acl revoke new -y"} {
					old.Must(strings.Fields(command)...)
				}
			}
		})
	}
}

// addPastHosts gives a stopped agent what invited hosts leave behind. Each joined, was restarted, wrote one value and stopped.
func addPastHosts(t testing.TB, h *process.Host, invitationText string, hosts int) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	token, _, invitation, err := acl.ParseInvitation(invitationText)
	check(err)
	key, err := keys.Load(filepath.Join(h.Dir, "identity.key"))
	check(err)
	store, err := crdtstore.Open(crdtstore.Options{Dir: h.Data(), Network: token.Network, Key: key, Admins: token.Admins})
	check(err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- store.Run(ctx) }()
	defer func() { stop(); check(<-ended); check(store.Close()) }()

	const day = 24 * time.Hour
	var parcels []record.Parcel
	for i := range hosts {
		came := time.Now().Add(-730*day + 690*day/time.Duration(hosts)*time.Duration(i))
		parcels = append(parcels, pastHost(t, token.Network, invitation, i, came.UnixMilli())...)
	}
	for some := range slices.Chunk(parcels, 1500) {
		r, err := store.Ingest(ctx, record.KeyOf(key), some)
		check(err)
		check(r.Invalid)
	}
}

// pastHost returns the blocks of one host, which came at a time in Unix milliseconds.
func pastHost(t testing.TB, network record.NetworkID, invitation ed25519.PrivateKey, number int, came int64) []record.Parcel {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	self, name := record.KeyOf(key), fmt.Sprintf("ip-10-0-%d-%d.eu-west-1.compute.internal", number/250, number%250)
	block := func(began int64, prev []byte, writes ...*record.Write) []byte {
		b := record.Bundle{Origin: self, Incarnation: uint64(record.HLCFromMilli(began)), Seq: 1, Writes: writes}
		links := []record.Digest{record.DigestOf(record.GenesisBlock(network, 0))}
		if prev != nil {
			b.Seq, b.Prev, links[0] = 2, record.DigestOf(prev), record.DigestOf(prev)
		}
		b.Sign(key, network, links)
		return record.EncodeBlock(links, b.Seq+1, b.Encode())
	}
	admission := (&record.Sighting{By: record.KeyOf(invitation), Host: self, At: record.HLCFromMilli(came)}).Write(network)
	admission.Sign(invitation, network)
	runs, stops := record.Heartbeat(self, name, came, record.Runs), record.Heartbeat(self, name, came+2000, record.Stops)
	e := &record.Entry{Kind: record.KindPut, Path: fmt.Sprint("/facts/", number), Value: []byte(name)}
	value := block(came+1000, nil, &record.Write{Author: self, HLC: record.HLCFromMilli(came + 1000), Slots: []record.Slot{{Entry: e.ID(), Tags: network.Tags(e.Path)}}})
	return []record.Parcel{
		{Block: block(came, nil, admission, runs.Write(network))},
		{Block: value, Entries: [][]byte{e.Encode()}},
		{Block: block(came+1000, value, stops.Write(network))},
	}
}

// processorTime returns what the agent has used since its start.
func processorTime(h *process.Host) time.Duration {
	h.T.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", h.Agent.Process.Pid))
	if err != nil {
		h.T.Fatal(err)
	}
	var used time.Duration
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	for _, field := range fields[11:13] { // user and system, in hundredths of a second
		ticks, err := strconv.Atoi(field)
		if err != nil {
			h.T.Fatal(err)
		}
		used += time.Duration(ticks) * 10 * time.Millisecond
	}
	return used
}
