package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/mirrors"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	filemirror "syncagent/sync/mirror"
	"syncagent/test/process"
)

const readerCount = 2000

// readers are remote mirrors without their files. Each has its own TLS connection, and makes the calls of `syncagent mirror --server`.
type readers struct {
	fetched chan error // gets a result each time that a reader has fetched a value, or has failed
	resets  atomic.Int64
	lost    atomic.Int64 // connections: on a busy machine, pings time out
}

// follow mirrors /m until ctx ends, or the agent refuses a call.
func (r *readers) follow(ctx context.Context, target client.Target) error {
	c, err := client.DialTargets(target)
	if err != nil {
		return err
	}
	defer c.Close()
	mirrors.ForFiles(c)
	source := mirrors.Source{Client: c}
	var have record.Version
	fetch := func(f filemirror.File) error {
		if f.Path == "" || f.Version == have {
			return nil
		}
		return source.Fetch(ctx, map[string]record.Version{f.Path: f.Version}, func(_ filemirror.File, value io.Reader) error {
			_, err := io.Copy(io.Discard, value)
			if err == nil {
				have = f.Version
				r.fetched <- nil
			}
			return err
		})
	}
	for {
		cursor, err := source.List(ctx, "/m", fetch)
		if err == nil {
			err = source.Watch(ctx, "/m", cursor, func(c filemirror.Change) error { return fetch(c.File) })
		}
		switch {
		case errors.Is(err, filemirror.ErrReset):
			r.resets.Add(1)
		case api.ErrorOf(err).Code != api.CodeDenied && pause.For(ctx, time.Second):
			r.lost.Add(1)
		default:
			return err
		}
	}
}

// await returns when so many values were fetched.
func (r *readers) await(ctx context.Context, count int) error {
	for range count {
		select {
		case err := <-r.fetched:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// serveReaders restarts an agent with a TLS port, and returns how a client with the name "reader" reaches it.
func serveReaders(h *process.Host) (client.Target, error) {
	in := func(name string) string { return filepath.Join(h.Dir, name) }
	h.Must("cert", "server", "127.0.0.1", "--dir", h.Dir)
	h.Must("cert", "client", "reader", "--dir", h.Dir, "--ca", in("ca.crt"))
	address := process.FreeAddress(h.T)
	config, err := os.ReadFile(h.Config())
	if err != nil {
		return client.Target{}, err
	}
	withTLS := strings.NewReplacer(
		"    listen: \"\"\n    cert: \"\"\n    key: \"\"\n", "    listen: "+address+"\n    cert: server.crt\n    key: server.key\n",
		`client_ca: ""`, "client_ca: ca.crt")
	if err := os.WriteFile(h.Config(), []byte(withTLS.Replace(string(config))), 0o600); err != nil {
		return client.Target{}, err
	}
	h.Stop()
	h.Start()
	return client.Target{Address: "https://" + address, CA: in("ca.crt"), Cert: in("reader.crt"), Key: in("reader.key")}, nil
}

// remoteReaders is from the call of a put of 2 KiB until the last of 2,000 readers has the value. The readers share the machine with
// the agent. It fails if a policy that does not concern them makes one of them list again.
func remoteReaders(_ string, _ sizes, figures results) error {
	const changes, atOnce = 5, 10
	const rest = 15 * time.Second // the period of keep-alives: they all leave at once, and a shorter time could miss them
	const rule = "cn:reader /m read"
	count := scaled(readerCount) / atOnce * atOnce
	h := processes(1)[0]
	fleet := &process.Fleet{T: h.T, Hosts: []*process.Host{h}}
	fleet.Apply(process.Everything, rule)
	target, err := serveReaders(h)
	if err != nil {
		return err
	}
	value := strings.Repeat("x", 2048)
	h.MustPut("/m/a", value)

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r := &readers{fetched: make(chan error, count*(changes+3))}
	for range count / atOnce {
		for range atOnce {
			running.Go(func() { r.fetched <- r.follow(ctx, target) })
		}
		if err := r.await(ctx, atOnce); err != nil {
			return err
		}
	}
	var took []time.Duration
	change := func() error {
		began := time.Now()
		h.MustPut("/m/a", fmt.Sprint(len(took), value))
		err := r.await(ctx, count)
		took = append(took, time.Since(began))
		return err
	}
	var used []time.Duration
	for range changes {
		one, err := processorFor(h, change)
		if err != nil {
			return err
		}
		used = append(used, one)
	}
	slices.Sort(took)
	slices.Sort(used)
	median := took[changes/2]
	settle() // by then the watches also share the timer of their keep-alives
	idle, err := processorFor(h, func() error { time.Sleep(rest); return nil })
	if err != nil {
		return err
	}
	fleet.Apply(process.Everything, rule, "cn:other /else read")
	if err := change(); err != nil { // its event follows that of the policy
		return err
	}
	if again := r.resets.Load(); again > 0 {
		return fmt.Errorf("%d readers listed again after a policy that does not concern them", again)
	}
	if lost := r.lost.Load(); lost > 0 {
		fmt.Fprintf(os.Stderr, "(%d connections were lost and made again) ", lost)
	}
	figures["readers change"], figures["readers processor"] = milliseconds(median), milliseconds(used[changes/2])
	figures["readers memory"], figures["readers rest"] = memoryOf(h, "VmRSS"), 100*idle.Seconds()/rest.Seconds()
	return nil
}

// besideWatches is the processor time of imports beside watches of other paths, divided by that without them. Each import ends with
// a put that the last watch must report, so that work which the watches do later counts, too.
func besideWatches(string) (float64, string, error) {
	const imports = 10 // one is too short for the kernel's clock
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var used []time.Duration
	for _, count := range []int{1, scaled(2000)} {
		h := processes(1)[0]
		var last *connect.ServerStreamForClient[apiv1.WatchResponse]
		for i := range count {
			stream, err := h.Client.KV.Watch(ctx, connect.NewRequest(&apiv1.WatchRequest{Prefixes: []string{fmt.Sprint("/w/", i)}}))
			if err != nil || !stream.Receive() {
				return 0, "", fmt.Errorf("watch %d did not begin: %w", i, errors.Join(err, ctx.Err()))
			}
			last = stream
		}
		all, err := processorFor(h, func() error {
			for i := range imports {
				values := map[string]string{}
				for k := range 1000 {
					values[fmt.Sprintf("/other/%d/%d", i, k)] = strings.Repeat("x", 2048)
				}
				h.MustBatch(values)
				h.MustPut(fmt.Sprint("/w/", count-1), fmt.Sprint(i))
				if !last.Receive() {
					return fmt.Errorf("the watch ended: %w", last.Err())
				}
			}
			return nil
		})
		if err != nil {
			return 0, "", err
		}
		used = append(used, all/imports)
	}
	return used[1].Seconds() / used[0].Seconds(), fmt.Sprintf("%s of CPU time, %s beside one watch", used[1], used[0]), nil
}
