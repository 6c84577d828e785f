// Package signing tests the writes that the Go client signs, by reading them as the store does. These tests are not beside the client,
// because `go mod tidy` of its users would then download libp2p.
package signing

import (
	"context"
	"crypto/ed25519"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

var key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func TestWriteSigned(t *testing.T) {
	agent := newFakeAgent()
	agent.network[0] = 7
	network, other := agent.network.String(), record.NetworkID{8}.String()
	c := dial(t, agent)
	put := &apiv1.Op{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: "/a", Value: []byte("x")}}}
	remove := &apiv1.Op{Op: &apiv1.Op_Delete{Delete: &apiv1.DeleteRequest{Path: "/b"}}}
	r, err := c.WriteSigned(t.Context(), key, network, []*apiv1.Op{put, remove})
	if err != nil || r.GetPaths() != 2 || len(agent.relayed) != 1 {
		t.Fatalf("%v, %v", r, err)
	}
	if w := agent.relayed[0]; w.Author != record.KeyOf(key) || !w.Verify(agent.network) || w.HLC != (agent.clock+1).For(true) || !w.Slots[0].Matches(agent.network, "/a") {
		t.Errorf("%+v", w)
	}
	if _, err := c.WriteSigned(t.Context(), key, "", []*apiv1.Op{put}); err != nil {
		t.Errorf("without a network: %v", err)
	}
	for name, test := range map[string]struct {
		clock   time.Time
		refuse  api.Code
		ops     []*apiv1.Op
		network string
		code    api.Code
	}{
		"another network":   {time.Now(), "", []*apiv1.Op{put}, other, api.CodeBadRequest},
		"a path twice":      {time.Now(), "", []*apiv1.Op{put, put}, network, api.CodeBadRequest},
		"a bad path":        {time.Now(), "", []*apiv1.Op{{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: "a"}}}}, network, api.CodeBadPath},
		"a time far ahead":  {time.Now().Add(time.Hour), "", []*apiv1.Op{put}, network, api.CodeClock},
		"never the winner":  {time.Now(), api.CodePrecondition, []*apiv1.Op{put}, network, api.CodePrecondition},
		"denied, once only": {time.Now(), api.CodeDenied, []*apiv1.Op{put}, network, api.CodeDenied},
	} {
		t.Run(name, func(t *testing.T) {
			before := len(agent.relayed)
			agent.clock, agent.refuse = record.NewHLC(test.clock), nil
			if test.refuse != "" {
				agent.refuse = refusal(test.refuse)
			}
			_, err := c.WriteSigned(t.Context(), key, test.network, test.ops)
			if e := api.ErrorOf(err); e == nil || e.Code != test.code {
				t.Errorf("%v, want %s", err, test.code)
			}
			if len(agent.relayed) != before {
				t.Error("something was relayed")
			}
		})
	}
}

// An edit that lost goes below the version that won, whoever signs it: dated now, it would win.
func TestSignedWriteOfThePast(t *testing.T) {
	agent := newFakeAgent()
	c := dial(t, agent).WithKey(key, "")
	shown := record.Version{HLC: agent.clock, Write: record.ID{1}}
	put := &apiv1.PutRequest{Path: "/a", Value: []byte("x"), IfVersion: shown.String(), Past: true}
	if _, err := c.Write(t.Context(), []*apiv1.Op{{Op: &apiv1.Op_Put{Put: put}}}, nil); err != nil {
		t.Fatal(err)
	}
	if got := agent.relayed[0].HLC; got != shown.HLC-1 {
		t.Errorf("it is dated %s, and the version that won %s", got, shown.HLC)
	}
	put.IfVersion = ""
	if _, err := c.Write(t.Context(), []*apiv1.Op{{Op: &apiv1.Op_Put{Put: put}}}, nil); err == nil {
		t.Error("written below no version")
	}
}

// A restore lets nobody read files that are closed to them now, whoever signs it. The paths here have the mode 0640.
func TestSignedWriteOpensNoFiles(t *testing.T) {
	agent := newFakeAgent()
	c := dial(t, agent).WithKey(key, "")
	var ops []*apiv1.Op
	for _, put := range []*apiv1.PutRequest{
		{Path: "/a", Mode: new(uint32(0o644)), Narrow: true}, {Path: "/b", DefaultMode: true, Narrow: true},
		{Path: "/c", Mode: new(uint32(0o600)), Narrow: true}, {Path: "/d", Mode: new(uint32(0o644))},
	} {
		ops = append(ops, &apiv1.Op{Op: &apiv1.Op_Put{Put: put}})
	}
	if _, err := c.Write(t.Context(), ops, nil); err != nil {
		t.Fatal(err)
	}
	if want := []uint16{0o640, 0o640, 0o600, 0o644}; !slices.Equal(agent.modes, want) {
		t.Errorf("modes %o, want %o", agent.modes, want)
	}
}

// contested is an agent to which somebody else writes during the first upload.
type contested struct {
	*fakeAgent

	uploads []string
}

func (c *contested) Upload(_ context.Context, s *connect.ClientStream[apiv1.UploadRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	var value strings.Builder
	for s.Receive() {
		value.Write(s.Msg().GetData())
	}
	c.uploads = append(c.uploads, value.String())
	if len(c.uploads) == 1 {
		return nil, refusal(api.CodePrecondition)
	}
	return connect.NewResponse(&apiv1.WriteResponse{}), s.Err()
}

// A large value is signed and sent again, from where its reader was, when somebody else writes the path meanwhile.
func TestSignedUploadIsRepeated(t *testing.T) {
	agent := &contested{fakeAgent: newFakeAgent()}
	c := dial(t, agent).WithKey(key, "")
	value := strings.Repeat("x", 300<<10)
	file := strings.NewReader("head" + value)
	if _, err := io.CopyN(io.Discard, file, 4); err != nil {
		t.Fatal(err)
	}
	put := []*apiv1.Op{{Op: &apiv1.Op_Put{Put: &apiv1.PutRequest{Path: "/a"}}}}
	if _, err := c.Write(t.Context(), put, file); err != nil {
		t.Fatal(err)
	}
	if len(agent.uploads) != 2 || agent.uploads[0] != value || agent.uploads[1] != value {
		t.Errorf("%d uploads, the last of %d bytes", len(agent.uploads), len(agent.uploads[len(agent.uploads)-1]))
	}
}

// crowded is an agent on which others write the same path first, so many times.
type crowded struct {
	*fakeAgent

	rivals int
}

func (c *crowded) Relay(ctx context.Context, r *connect.Request[apiv1.RelayRequest]) (*connect.Response[apiv1.WriteResponse], error) {
	if c.rivals == 0 {
		return c.fakeAgent.Relay(ctx, r)
	}
	c.rivals--
	return nil, refusal(api.CodePrecondition)
}

func TestSignedPutOutlastsItsRivals(t *testing.T) {
	c := dial(t, &crowded{newFakeAgent(), 7}).WithKey(key, "")
	if _, err := c.Put(t.Context(), "/a", nil); err != nil {
		t.Error(err)
	}
}
