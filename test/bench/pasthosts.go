package main

import (
	"crypto/ed25519"
	"fmt"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/test/process"
)

const pastHostCount = 10_000

// pastHosts measures what invited hosts cost that came and went within two years: the processor time of a new host that gets
// everything from one peer, and the processor and memory of that peer at rest. It fails if a command does.
func pastHosts(_ string, _ sizes, r results) error {
	check(buildProgram())
	process.Patience = patience
	hosts := scaled(pastHostCount)
	both := process.NewHosts(&measured, "old", "new")
	old, fresh := both[0], both[1]
	process.Join(&measured, old).Start()
	invitation := old.Must("acl", "invite", "@hosts", "--until", "3650d")
	old.Stop()
	addPastHosts(old, invitation, hosts)
	old.Start()

	joining := firstSync(fresh, old, invitation)
	if got := fresh.Status().GetEntries(); got != int64(hosts) {
		return fmt.Errorf("the new host shows %d of %d values", got, hosts)
	}
	r["past sync"] = joining.Seconds()

	began := time.Now()
	resting, err := processorFor(old, func() error { settle(); return nil })
	check(err)
	r["past memory"], r["past rest"] = memoryOf(old, "VmRSS"), 100*resting.Seconds()/time.Since(began).Seconds()
	for _, command := range []string{"hosts", "acl show", "acl pending", "acl invite", "acl invite @hosts", "acl retire invite-hosts-2", "acl revoke new -y"} {
		old.Must(strings.Fields(command)...)
	}
	return nil
}

// addPastHosts gives a stopped agent what invited hosts leave behind. Each joined, was restarted, wrote one value and stopped.
func addPastHosts(h *process.Host, invitationText string, hosts int) {
	token, _, invitation, err := acl.ParseInvitation(invitationText)
	check(err)
	const day = 24 * time.Hour
	var parcels []record.Parcel
	for i := range hosts {
		came := time.Now().Add(-730*day + 690*day/time.Duration(hosts)*time.Duration(i))
		parcels = append(parcels, pastHost(token.Network, invitation, i, came.UnixMilli())...)
	}
	withStore(h, token, nil, func(_ *crdtstore.Store, ingest func([]record.Parcel)) { ingest(parcels) })
}

// pastHost returns the blocks of one host, which came at a time in Unix milliseconds.
func pastHost(network record.NetworkID, invitation ed25519.PrivateKey, number int, came int64) []record.Parcel {
	_, key, err := ed25519.GenerateKey(nil)
	check(err)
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
