package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/internal/unary"
)

// Agent returns the client of the agent that --server, --socket or the configuration names. It does not connect yet. If the flags or
// the configuration are invalid, each call of the client returns that error, so commands check errors in one place.
func (env *Env) Agent() *client.Client {
	if env.client != nil {
		return env.client
	}
	var err error
	env.client, err = env.Dial()
	if err != nil {
		env.client, _ = client.Dial("/") // never connected to
		env.client.HTTP().Transport = failingTransport{Classify(context.Background(), err)}
	}
	return env.client
}

// IsRemote reports whether --server names an agent on another host.
func (env *Env) IsRemote() bool { return strings.Contains(env.Server.Address, "://") }

// failingTransport is the transport of a client that could not be made.
type failingTransport struct{ reason error }

// RoundTrip implements http.RoundTripper.
func (u failingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_ = r.Body.Close()
	}
	return nil, u.reason
}

// Dial returns a new client. Unlike Agent, it reports invalid flags and configurations at once.
func (env *Env) Dial() (*client.Client, error) {
	env.dialed = true
	client, err := env.dialAgent()
	if err != nil {
		return nil, err
	}
	h := client.HTTP()
	if env.Program.Transport != nil {
		h.Transport = env.Program.Transport
	}
	h.Transport = namingFleet{h.Transport, env.fleet.namedBy, env.hintWrongNetwork(), env.fleet.refused}
	h.Transport = startable{h.Transport, env.startCommand}
	if env.Timeout > 0 {
		h.Transport = idleTimeout{h.Transport, env.Timeout}
	}
	return client, nil
}

// startable is a transport whose network errors tell api.ErrorOf how the agent is started.
type startable struct {
	http.RoundTripper
	command func() string
}

// RoundTrip implements http.RoundTripper.
func (s startable) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := s.RoundTripper.RoundTrip(r)
	if _, ofNetwork := errors.AsType[*net.OpError](err); ofNetwork {
		err = startError{err, s.command}
	}
	return answer, err
}

type startError struct {
	error
	command func() string
}

func (e startError) Unwrap() error        { return e.error }
func (e startError) StartCommand() string { return e.command() }

func (env *Env) dialAgent() (*client.Client, error) {
	configured := env.Server.Address == "" && env.Socket == "" && !env.fleet.isClient
	switch {
	case configured:
		return env.dialConfigured()
	case env.fleet.err != nil:
		return nil, env.fleet.err
	case env.Socket != "":
		return env.dialSocket(env.Socket)
	}
	return env.dialServers()
}

func (env *Env) dialSocket(path string) (*client.Client, error) {
	return client.DialTargets(client.Target{Address: path, Network: env.fleet.network})
}

// AgentNetwork asks the agent for its network.
func (env *Env) AgentNetwork(ctx context.Context) (string, error) {
	status, err := Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	return status.GetNetwork(), err
}

// dialServers returns a client of the agents that --server names, with the certificates of the other flags.
func (env *Env) dialServers() (*client.Client, error) {
	var targets []client.Target
	for address := range strings.SplitSeq(env.Server.Address, ",") {
		t := env.Server
		t.Network = env.fleet.network
		var socket bool
		t.Address, socket = strings.CutPrefix(address, "unix:")
		if socket && t.Address == "" || !socket && !strings.Contains(address, "://") {
			return nil, Usagef("--server %s: want https://HOST:PORT, or unix:PATH for a socket; several are joined by commas", address)
		}
		targets = append(targets, t)
	}
	return client.DialTargets(targets...)
}

// Receive calls fn for each message that the agent streams. It ends after --timeout.
func Receive[Q, A any](ctx context.Context, env *Env, call func(context.Context, *connect.Request[Q]) (*connect.ServerStreamForClient[A], error), request *Q, fn func(*A) error) error {
	ctx, cancel := env.WithStreamTimeout(ctx)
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

// Download calls read with a version of a path and its content, of any size. The empty version is the current one. It ends after --timeout.
func (env *Env) Download(ctx context.Context, path, version string, read func(*apiv1.Entry, io.Reader) error) error {
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	e, content, err := env.Agent().Download(ctx, path, version)
	if err != nil {
		return err
	}
	defer content.Close() //nolint:errcheck // read only
	return read(e, content)
}

// ShortTimeout is how long a short request may take without --timeout.
const ShortTimeout = 30 * time.Second

// WithShortTimeout limits ctx to --timeout, or to ShortTimeout without the flag.
func (env *Env) WithShortTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(env.Timeout, ShortTimeout))
}

// WithStreamTimeout limits ctx to --timeout. Without the flag there is no limit.
func (env *Env) WithStreamTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if env.Timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, env.Timeout)
}

// Patience returns how long the next wait for other hosts may take: usual without --timeout. After the Deadline there is time for
// one look only.
func (env *Env) Patience(usual time.Duration) time.Duration {
	if env.Deadline.IsZero() {
		return cmp.Or(env.Timeout, usual)
	}
	return max(time.Until(env.Deadline), time.Millisecond)
}

// Ask makes one short call of the agent. It gives up after --timeout, or after ShortTimeout without the flag.
func Ask[Q, A any](ctx context.Context, env *Env, call func(context.Context, *connect.Request[Q]) (*connect.Response[A], error), request *Q) (*A, error) {
	return unary.Call(ctx, cmp.Or(env.Timeout, ShortTimeout), call, request)
}
