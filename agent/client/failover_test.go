package client

import (
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/keys"
)

// counted counts the requests that a server answers in one way.
func counted(calls *atomic.Int32, answer http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		_, _ = io.Copy(io.Discard, r.Body)
		answer(w, r)
	})
}

func hangUp(w http.ResponseWriter, _ *http.Request) {
	conn, _, err := w.(http.Hijacker).Hijack()
	if err == nil {
		_ = conn.Close()
	}
}

func stopping(w http.ResponseWriter, r *http.Request) {
	_ = connect.NewErrorWriter().Write(w, r, refusal(api.CodeStopping))
}

// What surely did not arrive, was refused, or only reads goes to the next agent. Other writes do not.
func TestClientMovesOn(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody := "http://" + free.Addr().String()
	_ = free.Close()
	read := func(c *Client) error {
		_, err := c.KV.Count(t.Context(), connect.NewRequest(&apiv1.CountRequest{Prefix: "/"}))
		return err
	}
	write := func(c *Client) error {
		_, err := c.KV.Put(t.Context(), connect.NewRequest(&apiv1.PutRequest{Path: "/x"}))
		return err
	}
	var calls atomic.Int32
	broken, stops := serve(t, counted(&calls, hangUp)), serve(t, counted(&calls, stopping))
	for _, test := range []struct {
		name    string
		first   string
		do      func(*Client) error
		code    api.Code
		message string
	}{
		{"read, nobody there", nobody, read, "", ""},
		{"write, nobody there", nobody, write, "", ""},
		{"read, no socket", filepath.Join(t.TempDir(), "none"), read, "", ""},
		{"write, no socket", filepath.Join(t.TempDir(), "none"), write, "", ""},
		{"read, the agent stops", stops, read, "", ""},
		{"write, the agent stops", stops, write, "", ""},
		{"read, the connection breaks", broken, read, "", ""},
		{"write, the connection breaks", broken, write, api.CodeUnreachable, "may have been made, or not"},
	} {
		t.Run(test.name, func(t *testing.T) {
			good := newFakeAgent()
			c := dial(t, Target{Address: test.first}, Target{Address: serve(t, good.handler())})
			err := test.do(c)
			if test.code == "" && err != nil {
				t.Fatal(err)
			}
			if test.code != "" {
				if e := api.ErrorOf(err); e == nil || e.Code != test.code || !strings.Contains(e.Message, test.message) {
					t.Fatalf("%v", err)
				}
				if len(good.state) > 0 {
					t.Error("the write was made again on the other agent")
				}
			}
			if err := write(c); err != nil { // the client stays with the one that answers
				t.Errorf("the next write: %v", err)
			}
		})
	}
	c := dial(t, Target{Address: nobody}, Target{Address: nobody}, Target{Address: nobody})
	if e := api.ErrorOf(read(c)); e == nil || e.Code != api.CodeUnreachable {
		t.Errorf("all are down: %v", e)
	}
	calls.Store(0)
	c = dial(t, Target{Address: stops}, Target{Address: stops})
	if e := api.ErrorOf(read(c)); e == nil || e.Code != api.CodeStopping || calls.Load() != 2 {
		t.Errorf("all stop: %v after %d calls", e, calls.Load())
	}
}

// A call that changes something is never made twice. Of those that read, clients repeat all that the .proto lets them.
func TestRepeatable(t *testing.T) {
	changes := strings.FieldsSeq(`KV/Put KV/Delete KV/Batch KV/Restore KV/Upload Writes/Many Agent/PausePeers Agent/ResumePeers Agent/Reload Agent/ConfirmMirror
		Agent/Scrub Agent/ResetClock Mirrors/ResetMirror Storage/Compact Policy/Apply Newer/Call`)
	for call := range changes {
		if repeatable("/syncagent.v1." + call) {
			t.Errorf("%s can be made twice", call)
		}
	}
	for call := range strings.FieldsSeq("KV/Get KV/Relay Agent/Status Mirrors/ReportMirror") {
		if !repeatable("/syncagent.v1." + call) {
			t.Errorf("%s is not made again", call)
		}
	}
}

// fakeFleet is an agent that knows others.
type fakeFleet struct {
	apiv1connect.UnimplementedFleetHandler
	urls []string
}

func (f *fakeFleet) Hosts(context.Context, *connect.Request[apiv1.HostsRequest]) (*connect.Response[apiv1.HostsResponse], error) {
	r := &apiv1.HostsResponse{Hosts: []*apiv1.Host{{Report: &apiv1.HostReport{Api: "https://itself:7426"}}, {Name: "away"}}}
	for _, url := range f.urls {
		r.Hosts = append(r.Hosts, &apiv1.Host{Report: &apiv1.HostReport{Api: url}})
	}
	return connect.NewResponse(r), nil
}

// What members say of themselves leads a client only to where their certificates are verified.
func TestDialNetworkTakesOnlyHTTPS(t *testing.T) {
	cert, err := keys.Certificate(testKey(1), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	ca, key := writeTLSFiles(t, cert.Certificate[0])
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	_, h := apiv1connect.NewFleetHandler(&fakeFleet{urls: []string{
		"https://web2:7426", "https://web2:7426", "http://web3:7426", "/run/other.sock", "https://user@web4:7426", "https://", "https://web5:7426",
	}})
	s := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	t.Cleanup(func() { _ = s.Close() })
	go func() { _ = s.Serve(l) }()

	c, err := DialNetwork(t.Context(), Target{Address: socket, Key: key, CA: ca})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var hosts []string
	for _, e := range c.from.all {
		hosts = append(hosts, e.base.String())
	}
	slices.Sort(hosts[1:])
	if want := []string{"http://agent", "https://web2:7426", "https://web5:7426"}; !slices.Equal(hosts, want) {
		t.Errorf("agents %q, want %q", hosts, want)
	}
	if _, err := DialNetwork(t.Context(), Target{Address: socket, Key: key}); api.ErrorOf(err) == nil || !strings.Contains(err.Error(), "CA") {
		t.Errorf("without a CA: %v", err)
	}
}
