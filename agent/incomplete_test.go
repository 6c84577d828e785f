package agent_test

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/keys"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/test/testkit"
)

// unevenAgents is a network in which narrow may read /app/public, and wide everything. Both serve TLS.
type unevenAgents struct {
	wide   *tlsAgent
	narrow *testAgent
}

func newUnevenAgents(t *testing.T) unevenAgents {
	t.Helper()
	wide := prepareTLSAgent(t)
	wide.start()
	narrow := newTestAgent(t, wide.network)
	narrow.config.API.TLS, narrow.config.Bootstrap = wide.config.API.TLS, wide.addresses()
	narrow.start()
	policy := wide.nextPolicy(fmt.Sprint("identity narrow ", narrow.key), "narrow peer", "narrow /app write", "narrow /app/public read",
		"reader /app read", "writer /app write", "writer /app/public read")
	wide.testAgent.apply(policy)
	narrow.apply(policy)
	wide.mustPut("/app/public/motd", "1")
	u := unevenAgents{wide, narrow}
	u.settle(t)
	return u
}

func (u unevenAgents) settle(t *testing.T) {
	t.Helper()
	eventually(t, "both have the same blocks", func() bool {
		s := u.narrow.status()
		return s.GetBlockDigest() == u.wide.status().GetBlockDigest() && s.GetMissingEntries() == 0
	})
}

// target returns how a client with a key calls one of the agents.
func (u unevenAgents) target(t *testing.T, a *testAgent, key ed25519.PrivateKey) client.Target {
	t.Helper()
	file := filepath.Join(t.TempDir(), "client.key")
	text, err := keys.Encode(key)
	if err == nil {
		err = atomicfile.Create(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return client.Target{Address: "https://" + a.agent.Listeners().TLS().Addr().String(), Key: file, CA: a.config.API.TLS.ClientCA}
}

func listed(t *testing.T, c *client.Client, prefix string) (paths []string, err error) {
	t.Helper()
	for e, err := range c.List(t.Context(), prefix) {
		if err != nil {
			return paths, err
		}
		paths = append(paths, e.Path)
	}
	return paths, nil
}

// watched returns the paths with which a watch begins.
func watched(t *testing.T, c *client.Client, prefix string) (paths []string, err error) {
	t.Helper()
	synced := errors.New("synced")
	err = c.Follow(t.Context(), &apiv1.WatchRequest{Prefixes: []string{prefix}}, func(e *apiv1.Event) error {
		if e.GetType() == apiv1.EventType_EVENT_TYPE_SYNCED {
			return synced
		}
		paths = append(paths, e.GetEntry().GetPath())
		return nil
	})
	if errors.Is(err, synced) {
		err = nil
	}
	return paths, err
}

func TestDialNetworkTakesNoPartialList(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	u := newUnevenAgents(t)
	dial := func() *client.Client {
		c, err := client.DialNetwork(t.Context(), u.target(t, u.narrow, u.wide.keys["reader"]))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	eventually(t, "both agents are found", func() bool { return dial().Agents() == 2 })
	u.wide.mustPut("/app/key", "1")
	u.settle(t)
	for range 12 { // each begins with either agent
		if paths, err := listed(t, dial(), "/app"); err != nil || !slices.Equal(paths, []string{"/app/key", "/app/public/motd"}) {
			t.Fatalf("the list has %q, %v", paths, err)
		}
		if _, err := dial().Get(t.Context(), "/app/key"); err != nil {
			t.Fatal(err)
		}
		if paths, err := watched(t, dial(), "/app"); err != nil || !slices.Contains(paths, "/app/key") {
			t.Fatalf("the watch begins with %q, %v", paths, err)
		}
	}
	c := dial()
	u.wide.stop()
	if paths, err := listed(t, c, "/app"); api.CodeOf(err) != api.CodeReadsLess || len(paths) > 0 {
		t.Errorf("without the wide agent the list has %q, %v", paths, err)
	}
	if _, err := u.narrow.client.KV.Delete(t.Context(), connect.NewRequest(&apiv1.DeleteRequest{Path: "/app/key", AllowMissing: true})); err != nil {
		t.Fatal(err)
	}
	if paths, err := listed(t, c, "/app"); err != nil || len(paths) != 1 {
		t.Errorf("when nothing is hidden the list has %q, %v", paths, err)
	}
}

func TestClientOfSeveralAgentsTakesNoPartialList(t *testing.T) {
	t.Parallel()
	u := newUnevenAgents(t)
	u.wide.mustPut("/app/key", "1")
	u.settle(t)
	key := u.wide.keys["reader"]
	c, err := client.DialTargets(u.target(t, u.narrow, key), u.target(t, u.wide.testAgent, key))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if paths, err := listed(t, c, "/app"); err != nil || !slices.Equal(paths, []string{"/app/key", "/app/public/motd"}) {
		t.Errorf("the list has %q, %v", paths, err)
	}
}

func TestCheckWriteJudgesByTheRightsOfTheAuthor(t *testing.T) {
	t.Parallel()
	u := newUnevenAgents(t)
	narrow, err := client.Dial(u.narrow.config.API.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer narrow.Close()
	for name, c := range map[string]*client.Client{"agent": narrow, "key": narrow.WithKey(u.wide.keys["writer"], "")} {
		if err := c.CheckWrite(t.Context(), []string{"/app/a", "/app/b"}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := c.CheckWrite(t.Context(), []string{"/app/a", "/other"}); !errors.Is(err, client.ErrDenied) {
			t.Errorf("%s, beyond its rights: %v", name, err)
		}
	}
	if err := narrow.WithKey(u.wide.keys["reader"], "").CheckWrite(t.Context(), []string{"/app/a"}); !errors.Is(err, client.ErrDenied) {
		t.Errorf("a key that may only read: %v", err)
	}
}

func TestPlainHTTPOnAHostThatReadsAPart(t *testing.T) {
	t.Parallel()
	u := newUnevenAgents(t)
	u.wide.mustPut("/app/key", "1")
	u.settle(t)
	socket, err := client.Dial(u.narrow.config.API.Socket)
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	for _, c := range []struct {
		method, url, ifNoneMatch string
		status                   int
		warning                  string
	}{
		{http.MethodGet, "/v1/list/app", "", http.StatusOK, ""},
		{http.MethodGet, "/v1/list/app?complete=true", "", http.StatusForbidden, ""},
		{http.MethodGet, "/v1/list/app/public?complete=true", "", http.StatusOK, ""},
		{http.MethodDelete, "/v1/kv/app/key", "", http.StatusForbidden, ""},
		{http.MethodPut, "/v1/kv/app/key", "*", http.StatusForbidden, ""},
		{http.MethodPut, "/v1/kv/app/new", "*", http.StatusNoContent, ""},
		{http.MethodPut, "/v1/kv/app/key", "", http.StatusNoContent, ""},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, "http://agent"+c.url, nil)
		if err != nil {
			t.Fatal(err)
		}
		if c.ifNoneMatch != "" {
			r.Header.Set("If-None-Match", c.ifNoneMatch)
		}
		answer, err := socket.HTTP().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if warning := answer.Header.Get("X-Syncagent-Warning"); answer.StatusCode != c.status || warning != c.warning {
			t.Errorf("%+v: status %d, warning %q", c, answer.StatusCode, warning)
		}
	}
}

func TestG7_AnswersDoNotRevealHiddenPaths(t *testing.T) {
	t.Parallel()
	u := newUnevenAgents(t)
	answers := func(a *testAgent, path string) string {
		c, err := client.DialTargets(u.target(t, a, u.wide.keys["writer"]))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		var said []any
		for _, paths := range [][]string{nil, {path}} {
			r := &apiv1.ListRequest{Prefix: "/app", Paths: paths, Check: apiv1.Check_CHECK_ALL}
			_, err = c.CheckedEntries(t.Context(), r, func(gaps *apiv1.Gaps) error {
				said = append(said, gaps.String())
				return api.IncompleteError("/app", gaps)
			}, nil)
			if !errors.Is(err, client.ErrDenied) {
				t.Errorf("a list of a part ends with %v", err)
			}
		}
		_, err = c.Put(t.Context(), path, nil, client.IfAbsent())
		said = append(said, api.CodeOf(err))
		if _, err := c.KV.Put(t.Context(), connect.NewRequest(&apiv1.PutRequest{Path: path})); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(said)
	}
	before := [2]string{answers(u.wide.testAgent, "/app/new1"), answers(u.narrow, "/app/new2")}
	u.wide.mustPut("/app/old1", "1")
	u.wide.mustPut("/app/old2", "1")
	u.settle(t)
	if after := [2]string{answers(u.wide.testAgent, "/app/old1"), answers(u.narrow, "/app/old2")}; after != before {
		t.Errorf("without hidden paths: %q; with them: %q", before, after)
	}
}
