package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/test/process"
)

// waitTriggered is from the call of a put until each of five agents has the file in its mirror and has run the command
// after it.
func waitTriggered(dir string) (float64, string, error) {
	const count = 30
	hosts := processes(5)
	for _, h := range hosts {
		mirror(h, "/certs", "on_change: [/bin/true]")
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var took []time.Duration
	for i := range count {
		path := fmt.Sprintf("/certs/%d", i%5)
		began := time.Now()
		w, err := hosts[0].Client.KV.Put(ctx, connect.NewRequest(&apiv1.PutRequest{Path: path, Value: []byte{byte(i)}}))
		if err != nil {
			return 0, "", err
		}
		r, err := hosts[0].Client.KV.Wait(ctx, connect.NewRequest(&apiv1.WaitRequest{
			Path: path, Version: w.Msg.GetVersion(), Stage: apiv1.Stage_STAGE_TRIGGERED,
		}))
		if err != nil {
			return 0, "", err
		}
		if !r.Msg.GetDone() || len(r.Msg.GetStored()) != len(hosts) {
			return 0, "", fmt.Errorf("not all are that far: %v", r.Msg)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[count/2].Seconds(), fmt.Sprintf("slowest %s", took[count-1].Round(time.Millisecond)), nil
}

// mirror gives a running agent a mirror with these settings.
func mirror(h *process.Host, prefix, settings string) {
	h.Configure(fmt.Sprintf("mirrors: [{prefix: %s, dir: %q, %s}]\n", prefix, mirrored(h), settings))
	h.Must("reload")
}

// watchedPage is what three who look at its status page cost an agent that takes in 10,000 changes a minute.
func watchedPage(dir string) (float64, string, error) {
	hosts := processes(2)
	if err := importKeys(hosts[0], 10_000); err != nil {
		return 0, "", err
	}
	if err := wait(func() error { return process.Equal(hosts...) }); err != nil {
		return 0, "", err
	}
	without, err := underChanges(hosts)
	if err != nil {
		return 0, "", err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for range 3 {
		go func() { _ = hosts[1].Client.Fetch(ctx, "/events", io.Discard) }()
	}
	with, err := underChanges(hosts)
	return with - without, fmt.Sprintf("%.1f without, %.1f with them", without, with), err
}

// underChanges is the part of a core in percent that the second host uses while the first makes 10,000 changes a minute.
func underChanges(hosts []*process.Host) (float64, error) {
	const changes = 2000 // in 12 seconds
	before, err := costsOf(hosts[1])
	if err != nil {
		return 0, err
	}
	began := time.Now()
	for i := range changes {
		if err := put(hosts[0], fmt.Sprintf("/p/%d", i%100)); err != nil {
			return 0, err
		}
		time.Sleep(time.Until(began.Add(time.Duration(i) * 6 * time.Millisecond)))
	}
	after, err := costsOf(hosts[1])
	return 100 * (after.processor - before.processor).Seconds() / time.Since(began).Seconds(), err
}
