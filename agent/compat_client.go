package agent

import (
	"context"
	"crypto/ed25519"
	"io"
	"net/http"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/crdtstore/record"
)

// Client calls the API of an agent. It is safe for concurrent use. Errors of its calls become an *Error by ErrorOf.
//
// It is the client of the first release. New programs use package agent/client, which does not link the agent.
type Client struct {
	KV      apiv1connect.KVClient
	Agent   apiv1connect.AgentClient
	Policy  apiv1connect.PolicyClient
	Mirrors apiv1connect.MirrorsClient
	Fleet   apiv1connect.FleetClient
	Storage apiv1connect.StorageClient

	c *client.Client
}

// Target says where an agent is, and with which files client and agent prove to each other who they are.
type Target client.Target

// Dial returns a client of the agent at address: the path of a unix socket, or an http URL. It does not connect yet.
// With several addresses, of agents of one network, it uses the first for as long as that answers, then the next.
func Dial(addresses ...string) (*Client, error) {
	targets := make([]Target, len(addresses))
	for i, a := range addresses {
		targets[i].Address = a
	}
	return DialTargets(targets...)
}

// DialTargets is Dial for agents that may be on other hosts.
func DialTargets(targets ...Target) (*Client, error) {
	all := make([]client.Target, len(targets))
	for i, t := range targets {
		all[i] = client.Target(t)
	}
	c, err := client.DialTargets(all...)
	if err != nil {
		return nil, released(err)
	}
	c.HTTP().Transport = releasedTransport{c.HTTP().Transport}
	return &Client{KV: c.KV, Agent: c.Agent, Policy: c.Policy, Mirrors: c.Mirrors, Fleet: c.Fleet, Storage: c.Storage, c: c}, nil
}

// releasedTransport is where the errors of KV, Agent and Policy get the type of this package.
type releasedTransport struct{ http.RoundTripper }

func (t releasedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return releasedWith(t.RoundTripper.RoundTrip(r))
}

// CloseIdleConnections is what http.Client looks for.
func (t releasedTransport) CloseIdleConnections() {
	t.RoundTripper.(interface{ CloseIdleConnections() }).CloseIdleConnections()
}

// calls returns the client that the methods use. A program may have put other clients in place of KV, Agent and Policy.
func (c *Client) calls() *client.Client {
	var own client.Client
	if c.c != nil {
		own = *c.c
	}
	own.KV, own.Agent, own.Policy = c.KV, c.Agent, c.Policy
	return &own
}

// Client returns the client of package agent/client with the same connections.
func (c *Client) Client() *client.Client { return c.calls() }

// Follow is KV.Watch, but continues with the same or another agent when the connection is lost: see package client.
func (c *Client) Follow(ctx context.Context, r *apiv1.WatchRequest, fn func(*apiv1.Event) error) error {
	return c.calls().Follow(ctx, r, fn)
}

// Known asks the agent whether it knows versions, of any number.
func (c *Client) Known(ctx context.Context, versions []*apiv1.KnownRequest_Version) ([]*apiv1.KnownResponse_Answer, error) {
	return c.calls().Known(ctx, versions)
}

// WriteSigned makes ops one atomic write that key signs, and has the agent pass it on: the rights are those of key, and
// the agent can neither forge nor change the write. Network is the one that the write is for; the zero value takes the
// agent's word for it.
func (c *Client) WriteSigned(ctx context.Context, key ed25519.PrivateKey, network record.NetworkID, ops []*apiv1.Op) (*apiv1.WriteResponse, error) {
	return releasedWith(c.calls().WriteSigned(ctx, key, textOf(network), ops))
}

// UploadSigned is Upload in a write that key signs: see WriteSigned. When somebody else writes the path meanwhile, a large value is sent
// again if r is an io.Seeker that can return to where it is.
func (c *Client) UploadSigned(ctx context.Context, key ed25519.PrivateKey, network record.NetworkID, put *apiv1.PutRequest, r io.Reader) (*apiv1.WriteResponse, error) {
	return releasedWith(c.calls().UploadSigned(ctx, key, textOf(network), put, r))
}

func textOf(network record.NetworkID) string {
	if network == (record.NetworkID{}) {
		return ""
	}
	return network.String()
}

// Upload writes one path with what r returns, of any size. Put has no value.
func (c *Client) Upload(ctx context.Context, put *apiv1.PutRequest, r io.Reader) (*apiv1.WriteResponse, error) {
	return c.calls().Upload(ctx, put, r)
}

// Download reads a path, or a version of it, in pieces. The reader fails if not all of the value comes.
func (c *Client) Download(ctx context.Context, path, version string) (*apiv1.Entry, io.ReadCloser, error) {
	return c.calls().Download(ctx, path, version)
}

// Fetch writes what the agent answers at a path of its own, such as /metrics.
func (c *Client) Fetch(ctx context.Context, path string, to io.Writer) error {
	return released(c.calls().Fetch(ctx, path, to))
}

// Close closes idle connections.
func (c *Client) Close() { c.calls().Close() }

// Agents returns how many agents the client can choose from.
func (c *Client) Agents() int { return c.calls().Agents() }
