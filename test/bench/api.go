package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/test/process"
)

// agentFigures are of processes of the program on loopback, through the API.
func agentFigures() []figure {
	return []figure{
		{name: "durable put through the API, 1 client, 3 agents", goal: "1 x etcd of 3", unit: "/s", measure: apiRate(1, 1)},
		{name: "durable put through the API, 64 callers of one client, 3 agents", goal: "2 x etcd of 3", unit: "/s", measure: apiRate(64, 1)},
		{name: "durable put through the API, 512 callers of one client, 3 agents", goal: "3 x etcd of 3", unit: "/s", measure: apiRate(512, 1)},
		{name: "durable put through the API, 64 clients, 3 agents", goal: "1.5 x etcd of 3", unit: "/s", measure: apiRate(64, 64)},
		{name: "put -> watch on another agent, 20/s, 3 agents", goal: "etcd of 3", unit: "s", measure: apiLatency},
		{name: "put --wait all --for triggered, 5 agents", goal: "300 ms", unit: "s", measure: waitTriggered},
		{name: "put -> file on another host -> trigger finished", goal: "150 ms", unit: "s", measure: triggered},
		{name: "10k files of 1 KiB mirrored to a new host", goal: "5 s", unit: "s", measure: newMirror},
		{name: "1 GB of 10 MiB values mirrored to a new host", goal: "3 x written, 150 MB", unit: "s", measure: mirrorLarge, long: true},
		{name: "3 status pages while 10k changes a minute come in", goal: "10 % of a core", unit: "% of a core", measure: watchedPage},
		{name: "catch-up, 1M values of 4 KB, by a new agent", goal: "120 s, under 400 MB", unit: "s", measure: catchUpMillion(randomValues(4 << 10)), long: true},
	}
}

func put(h *process.Host, path string) error {
	_, err := h.Client.KV.Put(context.Background(), connect.NewRequest(&apiv1.PutRequest{Path: path, Value: make([]byte, 100)}))
	return err
}

// apiRate has callers put by so many clients, which have a connection each.
func apiRate(callers, clients int) func(string) (float64, string, error) {
	return func(dir string) (float64, string, error) {
		hosts := processes(3)
		all := make([]*client.Client, clients)
		for i := range all {
			c, err := client.Dial(filepath.Join(hosts[0].Dir, "agent.sock"))
			if err != nil {
				return 0, "", err
			}
			all[i] = c
			defer all[i].Close()
		}
		before := processorTimes(hosts)
		var rate float64
		err := profiled(func() (err error) {
			rate, err = loadRate(callers, func(c int, path string) error {
				_, err := all[c%clients].Put(context.Background(), path, make([]byte, 100))
				return err
			})
			return err
		})
		if err != nil {
			return 0, "", err
		}
		settled := time.Now()
		err = wait(func() error { return process.Equal(hosts...) })
		note := fmt.Sprintf("all equal %s later; CPU time of the agents", time.Since(settled).Round(time.Millisecond))
		for i, after := range processorTimes(hosts) {
			note += fmt.Sprint(" ", after-before[i])
		}
		return rate, note, err
	}
}

// processorTimes returns how much processor time each agent has used.
func processorTimes(hosts []*process.Host) (all []time.Duration) {
	for _, h := range hosts {
		c, err := costsOf(h)
		if err != nil {
			measured.Fatal(err)
		}
		all = append(all, c.processor)
	}
	return all
}

// loadRate has clients put, each as fast as it can, and gives puts per second.
func loadRate(clients int, put func(client int, path string) error) (float64, error) {
	each := max(scaled(1000*min(max(clients, 10), 60))/clients, 1)
	var group sync.WaitGroup
	errs := make([]error, clients)
	began := time.Now()
	for c := range clients {
		group.Go(func() {
			for i := range each {
				errs[c] = put(c, fmt.Sprintf("/put/%d/%d", c, i))
				if errs[c] != nil {
					return
				}
			}
		})
	}
	group.Wait()
	return float64(clients*each) / time.Since(began).Seconds(), errors.Join(errs...)
}

// apiLatency is from the call of a put on one agent until a watch of another has told of it.
func apiLatency(dir string) (float64, string, error) {
	hosts := processes(3)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	stream, err := hosts[1].Client.KV.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{"/p"}}))
	if err != nil {
		return 0, "", err
	}
	seen, ended := make(chan time.Time, 1), make(chan error, 1)
	go func() {
		for stream.Receive() {
			for _, e := range stream.Msg().Events {
				if e.Entry != nil && e.Entry.Path != "" {
					seen <- time.Now()
				}
			}
		}
		ended <- errors.Join(stream.Err(), errors.New("the watch ended"))
	}()
	return delays(seen, ended, func(i int) error { return put(hosts[0], "/p/"+strconv.Itoa(i)) })
}

// delays puts 20 times a second and measures from the call until a watch tells.
func delays(seen <-chan time.Time, ended <-chan error, put func(i int) error) (float64, string, error) {
	time.Sleep(2 * time.Second) // links form, the watch stands
	all := make([]time.Duration, scaled(200))
	for i := range all {
		began := time.Now()
		if err := put(i); err != nil {
			return 0, "", err
		}
		select {
		case at := <-seen:
			all[i] = at.Sub(began)
		case err := <-ended:
			return 0, "", err
		case <-time.After(patience):
			return 0, "", errors.New("a watch does not tell of a put")
		}
		time.Sleep(time.Until(began.Add(50 * time.Millisecond)))
	}
	return percentiles(all), "", nil
}

// percentiles returns the median in seconds and leaves the 99th percentile in slow.
func percentiles(all []time.Duration) float64 {
	slices.Sort(all)
	slow = all[len(all)*99/100]
	return all[len(all)/2].Seconds()
}

// importKeys brings count keys with values of 100 bytes into an agent, in batches.
func importKeys(h *process.Host, count int) error {
	value := make([]byte, 100)
	return importValues(h, count, func() []byte { return value })
}

func importValues(h *process.Host, count int, value func() []byte) error {
	const batch = 1000
	for i := 0; i < count; i += batch {
		req := &apiv1.BatchRequest{}
		for j := range min(batch, count-i) {
			path := fmt.Sprintf("/k/%d/%d", j%100, i+j)
			req.Ops = append(req.Ops, &apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: path, Value: value()}}})
		}
		if _, err := h.Client.KV.Batch(context.Background(), connect.NewRequest(req)); err != nil {
			return err
		}
	}
	return nil
}

// memoryOf returns a figure of an agent's memory in MB.
func memoryOf(h *process.Host, name string) float64 { return h.Memory(name) / (1 << 20) }

// catchUpMillion is from the start of an empty agent until it shows what the other does: a million values.
func catchUpMillion(value func() []byte) func(string) (float64, string, error) {
	return func(dir string) (float64, string, error) {
		hosts := processes(2)
		old, late := hosts[0], hosts[1]
		late.Kill()
		if err := importValues(old, scaled(1_000_000), value); err != nil {
			return 0, "", err
		}
		imported, err := costsOf(old)
		if err != nil {
			return 0, "", err
		}
		began := time.Now()
		late.Start()
		own := 0.0                                                        // without files that are mapped
		err = process.Await(patience, 50*time.Millisecond, func() error { // to ask more often would be part of the costs
			own = max(own, memoryOf(late, "RssAnon"))
			return process.Equal(late, old)
		})
		if err != nil {
			return 0, "", err
		}
		took := time.Since(began)
		takes, err := costsOf(late)
		if err != nil {
			return 0, "", err
		}
		gives, err := costsOf(old)
		return took.Seconds(), fmt.Sprintf("from its start; at most %.0f MB, %.0f MB of them no files, %s; on the side that gives %.0f MB, %s",
			memoryOf(late, "VmHWM"), own, takes.since(costs{}), memoryOf(old, "VmHWM"), gives.since(imported)), err
	}
}
