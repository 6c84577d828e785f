package main

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/crdtstore/record"
)

// agent returns a client of the agent that --server, --socket or the configuration names. It does not connect yet. If it cannot be made,
// each of its calls returns the reason, so that commands check errors in one place.
func (c *cli) agent() *client.Client {
	if c.client != nil {
		return c.client
	}
	var err error
	c.client, err = c.dial()
	if err != nil {
		c.client, _ = client.Dial("/") // never connected to
		c.client.HTTP().Transport = failingTransport{classify(context.Background(), err)}
	}
	return c.client
}

// failingTransport is the transport of a client that could not be made.
type failingTransport struct{ reason error }

// RoundTrip implements http.RoundTripper.
func (u failingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_ = r.Body.Close()
	}
	return nil, u.reason
}

func (c *cli) dial() (*client.Client, error) {
	client, err := c.dialAgent()
	if err == nil && c.timeout > 0 {
		h := client.HTTP()
		h.Transport = idleTimeout{h.Transport, c.timeout}
	}
	return client, err
}

func (c *cli) dialAgent() (*client.Client, error) {
	if c.server.Address != "" {
		return c.dialServers()
	}
	if c.socket != "" {
		return client.Dial(c.socket)
	}
	cfg, err := c.optionalConfig()
	if err != nil {
		socket := config.Socket(config.Find(c.configFile))
		if socket == "" {
			return nil, err
		}
		c.warn("%v", err)
		c.hint("this command continues, because it only needs the socket; an agent that starts or reloads now refuses the file")
		return client.Dial(socket)
	}
	return client.Dial(cfg.API.Socket)
}

// dialForFiles is dial for commands that keep files up to date. They need a valid configuration: it says which directories are
// the agent's own, where they must not write.
func (c *cli) dialForFiles() (*client.Client, error) {
	if c.server.Address == "" && c.socket == "" {
		if _, err := c.optionalConfig(); err != nil {
			return nil, err
		}
	}
	return c.dial()
}

// dialServers returns a client of the agents that --server names, with the certificates of the other flags.
func (c *cli) dialServers() (*client.Client, error) {
	var targets []client.Target
	for _, address := range strings.Split(c.server.Address, ",") {
		t := c.server
		var socket bool
		t.Address, socket = strings.CutPrefix(address, "unix:")
		if socket && t.Address == "" || !socket && !strings.Contains(address, "://") {
			return nil, usagef("--server %s: want https://HOST:PORT, or unix:PATH for a socket; several are joined by commas", address)
		}
		targets = append(targets, t)
	}
	return client.DialTargets(targets...)
}

// explainMissing adds to a "not found" error of a path how many paths lie below it and the command that takes them, or who deleted it.
func (c *cli) explainMissing(ctx context.Context, path string, err error, command string) error {
	e := api.ErrorOf(err)
	if e == nil || e.Code != api.CodeNotFound {
		return err
	}
	if below, err := ask(ctx, c, c.agent().KV.Count, &apiv1.CountRequest{Prefix: path}); err == nil && below.GetCount() > 0 {
		return e.WithHint("paths below it: %d (%s %s)", below.GetCount(), command, path)
	}
	r, err := ask(ctx, c, c.agent().KV.History, &apiv1.HistoryRequest{Path: path, Limit: 1})
	if err != nil || !r.GetEntries()[0].GetDeleted() {
		return e
	}
	last := r.GetEntries()[0]
	hlc, err := record.ParseHLC(last.GetHlc())
	if err != nil {
		return e
	}
	before := hlc.Time().Add(-time.Millisecond).UTC().Format(time.RFC3339Nano)
	return e.WithHint("%s deleted it at %s; `syncagent restore %s --at %s` brings it back", authorOf(last), timeOf(last.GetHlc()), path, before)
}

// receive calls fn for each message that the agent streams. It ends after --timeout.
func receive[Q, A any](ctx context.Context, c *cli, call func(context.Context, *connect.Request[Q]) (*connect.ServerStreamForClient[A], error), request *Q, fn func(*A) error) error {
	ctx, cancel := c.streaming(ctx)
	defer cancel()
	stream, err := call(ctx, connect.NewRequest(request))
	if err != nil {
		return err
	}
	defer stream.Close() //nolint:errcheck // its error is stream.Err
	for stream.Receive() {
		if err := fn(stream.Msg()); err != nil {
			return err
		}
	}
	return stream.Err()
}

// shortTime is how long a short request may take without --timeout.
const shortTime = 30 * time.Second

// bounded returns ctx with the timeout of short requests.
func (c *cli) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(c.timeout, shortTime))
}

// streaming returns ctx with the timeout of streams: none without --timeout.
func (c *cli) streaming(ctx context.Context) (context.Context, context.CancelFunc) {
	if c.timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, c.timeout)
}

// ask makes one short call of the agent. It ends after --timeout, or after 30 seconds.
func ask[Q, A any](ctx context.Context, c *cli, call func(context.Context, *connect.Request[Q]) (*connect.Response[A], error), request *Q) (*A, error) {
	return askWithin(ctx, cmp.Or(c.timeout, shortTime), call, request)
}

// askWithin makes one call that may take longer. Without a limit it takes as long as it needs.
func askWithin[Q, A any](ctx context.Context, limit time.Duration, call func(context.Context, *connect.Request[Q]) (*connect.Response[A], error), request *Q) (*A, error) {
	if limit != 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	r, err := call(ctx, connect.NewRequest(request))
	if err != nil {
		return nil, err
	}
	return r.Msg, nil
}
