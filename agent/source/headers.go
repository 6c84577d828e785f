package source

import (
	"net/http"

	"syncagent/agent/api"
	"syncagent/agent/client"
)

// This file makes a client ask for the view of the store that files need, by adding a header to all its requests. That view, which
// package staging provides, differs from the plain store in two ways:
//   - While a rollout (a deploy in steps) has reached the host, paths show the rollout's values.
//   - A renewed value, which was written again only to extend its TTL, keeps its first version. So its file is not written again.

// ForFiles makes the agent answer all later requests of a client with both differences.
func ForFiles(c *client.Client) { addHeader(c, api.FilesHeader) }

// ForPublishing is ForFiles for a mirror that publishes local edits. Such a mirror takes no rollouts, so it gets only the renewals.
func ForPublishing(c *client.Client) { addHeader(c, api.RenewalsHeader) }

// addHeader makes a client send a header with all later requests.
func addHeader(c *client.Client, name string) {
	h := c.HTTP()
	h.Transport = withHeader{h.Transport, name}
}

// withHeader is an HTTP transport that adds one header to each request.
type withHeader struct {
	// RoundTripper sends the requests.
	http.RoundTripper
	// name is the name of the header. The agent ignores its value.
	name string
}

// RoundTrip implements http.RoundTripper.
func (t withHeader) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(t.name, "1")
	return t.RoundTripper.RoundTrip(r)
}
