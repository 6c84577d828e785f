package policy

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/api/v1/apiv1connect"
	"syncagent/agent/client"
	"syncagent/agent/inforce"
	"syncagent/agent/services"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

var (
	testNetwork = record.NetworkID{1}
	adminKey    = privateKey(100)
	errNoAnswer = errors.New("no answer")
)

func privateKey(seed byte) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))
}

func keyOf(name string) record.PublicKey { return record.KeyOf(privateKey(name[0])) }

// twoHosts is the policy that most tests start from.
var twoHosts = fmt.Sprintf("syncagent-policy 1\nidentity a %s\nidentity b %s\ngroup @hosts a b\n@hosts peer\n@hosts / rw\n", keyOf("a"), keyOf("b"))

// fakeAgent has a real policy, and made-up values.
type fakeAgent struct {
	log []LoggedText // the first is in force

	effect   *apiv1.PreviewResponse // of any text, but for the versions that the text keeps
	failure  error                  // of each preview
	previews int
	noDrafts bool     // it does not answer questions about a draft
	ahead    []string // the members with writes that it lacks
	client   *client.Client
	written  []*apiv1.WrittenEntry // by any key

	listFailure error // of each list of values, such as that of the services
}

type emptyStore struct {
	apiv1connect.UnimplementedKVHandler
	failure *error
}

func (s emptyStore) List(context.Context, *connect.Request[apiv1.ListRequest], *connect.ServerStream[apiv1.ListResponse]) error {
	return *s.failure
}

// newAgent returns an agent that has had these texts in force. No services are published.
func newAgent(t *testing.T, texts ...string) *fakeAgent {
	t.Helper()
	a := &fakeAgent{}
	_, kv := apiv1connect.NewKVHandler(emptyStore{failure: &a.listFailure})
	c, err := client.Dial(testkit.Serve(t, kv))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	a.client = c
	for i, text := range texts {
		a.putInForce(t, acl.SetHeader([]byte(text), testNetwork, uint64(i+1)))
	}
	return a
}

func (a *fakeAgent) putInForce(t *testing.T, text []byte) {
	t.Helper()
	signed, err := acl.ParseSigned(acl.Sign(text, testNetwork, adminKey))
	if err != nil {
		t.Fatal(err)
	}
	a.log = slices.Insert(a.log, 0, LoggedText{Signed: signed})
}

func (a *fakeAgent) load(t *testing.T) *Base {
	t.Helper()
	admin := record.KeyOf(adminKey)
	base, err := Load(t.Context(), a, Signer{Network: testNetwork, Admins: acl.Pin(testNetwork, []record.PublicKey{admin}), Key: admin})
	if err != nil {
		t.Fatal(err)
	}
	return base
}

func (a *fakeAgent) plan(t *testing.T, edit Edit) *Plan {
	t.Helper()
	plan, err := a.load(t).Plan(t.Context(), edit)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

func (a *fakeAgent) ShowPolicy(_ context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
	switch {
	case len(a.log) == 0:
		return nil, Missing()
	case a.noDrafts && r.GetDraft() != nil:
		return nil, errNoAnswer
	}
	judge := func(f *acl.File) (*acl.Policy, error) { return acl.CompileFile(testNetwork, f), nil }
	decisions, err := inforce.Decide(acl.CompileFile(testNetwork, a.log[0].File), r, judge)
	return &apiv1.ShowResponse{Signed: a.log[0].Encode(), Branch: "main", Decisions: decisions}, err
}

func (a *fakeAgent) Preview(_ context.Context, r *apiv1.PreviewRequest, each func(*apiv1.PreviewResponse) error) error {
	a.previews++
	if a.failure != nil || a.effect == nil {
		return a.failure
	}
	kept := func(version string) bool { return version != "" && bytes.Contains(r.GetText(), []byte(version)) }
	e := proto.CloneOf(a.effect)
	e.Changes = slices.DeleteFunc(e.Changes, func(c *apiv1.PathChange) bool { return kept(c.GetLost()) || kept(c.GetUndeleted()) })
	e.Voided = slices.DeleteFunc(e.Voided, func(v *apiv1.VoidedVersion) bool { return !r.GetVoided() || kept(v.GetVersion()) })
	return each(e)
}

func (a *fakeAgent) Log(context.Context) ([]LoggedText, error) { return a.log, nil }

func (a *fakeAgent) Written(context.Context, *apiv1.WrittenRequest) ([]*apiv1.WrittenEntry, error) {
	return a.written, nil
}

func (a *fakeAgent) Hosts(context.Context, *apiv1.HostsRequest) ([]*apiv1.Host, error) {
	return nil, nil
}

// Status makes a the host of the agent. All others are offline.
func (a *fakeAgent) Status(context.Context) (*apiv1.StatusResponse, error) {
	return &apiv1.StatusResponse{PeerId: keyOf("a").String()}, nil
}

func (a *fakeAgent) CatchUp(context.Context, []string) ([]string, error) { return a.ahead, nil }

func (a *fakeAgent) Services(log services.Logger) *services.Env {
	return &services.Env{Agent: a.client, Log: log}
}

func (a *fakeAgent) WithTimeout(ctx context.Context, usual time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, usual)
}

var levelNames = map[Level]string{Note: "note", Warning: "warning", Hint: "hint"}

// describe returns a line for each finding.
func describe(findings []Finding) string {
	var text strings.Builder
	for _, f := range findings {
		fmt.Fprintf(&text, "%s: %s\n", levelNames[f.Level], f.Text)
	}
	return text.String()
}

// opening returns the first words of a finding, which tell it from the others.
func opening(f Finding) string {
	words := strings.Fields(f.Text)
	return strings.Join(words[:min(len(words), 3)], " ")
}

// outline returns the levels and openings of all that a report says, in the order in which it is shown.
func outline(r *Report) string {
	var parts []string
	for _, f := range r.Findings {
		parts = append(parts, levelNames[f.Level]+": "+opening(f))
	}
	q := r.Question
	if q == nil {
		return strings.Join(parts, ", ")
	}
	for _, f := range q.Risks {
		parts = append(parts, "risk: "+opening(f))
	}
	for _, f := range q.Warnings {
		parts = append(parts, "caution: "+opening(f))
	}
	if !q.Harmless {
		parts = append(parts, "ask")
	}
	return strings.Join(parts, ", ")
}
