package inforce

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

func private(name string) ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%32s", name))
}

var web, ci = record.KeyOf(private("web")), record.KeyOf(private("ci"))

func signed(t *testing.T, serial uint64, more string) *acl.Signed {
	t.Helper()
	network := record.NetworkID{1}
	text := fmt.Appendf(nil, "identity web %s\nidentity ci %s\nweb peer\nweb /certs read\nci /certs write\n%s", web, ci, more)
	s, err := acl.ParseSigned(acl.Sign(acl.SetHeader(text, network, serial), network, private("admin")))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// alone is the Judge that knows no invited hosts.
func alone(draft *acl.File) (*acl.Policy, error) { return acl.CompileFile(draft.Network, draft), nil }

// agent shows a text, and decides by a policy.
func agent(text *acl.Signed, p *acl.Policy) Show {
	return func(_ context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
		d, err := Decide(p, r, alone)
		if err != nil {
			return nil, err
		}
		return &apiv1.ShowResponse{Signed: text.Encode(), Branch: "b", Decisions: d}, nil
	}
}

func oldAgent(text *acl.Signed) Show {
	return func(_ context.Context, r *apiv1.ShowRequest) (*apiv1.ShowResponse, error) {
		if proto.Size(r) > 0 {
			return nil, api.Errorf(api.CodeBadRequest, "unknown field")
		}
		return &apiv1.ShowResponse{Signed: text.Encode()}, nil
	}
}

// Without decisions, no change of the policy would seem to take a right away.
func TestAgentWithoutDecisionsIsRefused(t *testing.T) {
	if _, err := Ask(t.Context(), oldAgent(signed(t, 1, "")), &apiv1.ShowRequest{}); api.CodeOf(err) != api.CodeOldVersion {
		t.Errorf("got %v", err)
	}
}

func TestAgentAnswers(t *testing.T) {
	text := signed(t, 1, "")
	request := &apiv1.ShowRequest{Paths: []string{"/certs/a"}, Subject: web.String(), Draft: signed(t, 2, "test deny web /certs read\n").Text}
	for name, show := range map[string]Show{"new": agent(text, acl.Compile(text.Network, text, nil))} {
		p, err := Ask(t.Context(), show, request)
		if err != nil {
			t.Fatal(name, err)
		}
		for what, ok := range map[string]bool{
			"web is the only member": slices.Equal(p.Members(), []acl.Identity{{Alias: "web", Key: web}}) && p.Member(web),
			"ci is a client":         p.Live(ci) && !p.Member(ci),
			"web only reads":         p.May(web, acl.Read, "/certs/a") && !p.May(web, acl.Read|acl.Write, "/certs/a"),
			"ci writes":              p.May(ci, acl.Write, "/certs/a"),
			"one rule applies":       len(p.Rules) == 1 && p.Rules[0].GetPath() == "/certs",
			"the test fails":         len(p.FailedTests) == 1,
		} {
			if !ok {
				t.Errorf("%s agent: not true: %s", name, what)
			}
		}
	}
}

func TestDecisionsOfTheAgentWinOverItsText(t *testing.T) {
	text, other := signed(t, 2, ""), signed(t, 1, "revoke "+web.String()+"\n")
	show := agent(text, acl.Compile(text.Network, text, []*acl.Signed{other}))
	p, err := Ask(t.Context(), show, &apiv1.ShowRequest{Paths: []string{"/certs"}, Subject: "web"})
	if err != nil {
		t.Fatal(err)
	}
	if p.Live(web) || p.May(web, acl.Read, "/certs") || len(p.Rules) > 0 {
		t.Error("a key that the agent has revoked has rights")
	}
}

func TestDecisionsAboutADraft(t *testing.T) {
	text := signed(t, 1, "")
	p, err := Ask(t.Context(), agent(text, acl.Compile(text.Network, text, nil)), &apiv1.ShowRequest{Draft: signed(t, 2, "ci peer\n").Text})
	if err != nil || !p.Member(ci) {
		t.Errorf("a member by the draft is none: %v", err)
	}
}

func TestWrongRequestIsNotAnsweredByTheCommand(t *testing.T) {
	text := signed(t, 1, "")
	for _, request := range []*apiv1.ShowRequest{{Subject: "web"}, {Paths: make([]string, maxPaths+1)}} {
		if _, err := Ask(t.Context(), agent(text, acl.Compile(text.Network, text, nil)), request); api.CodeOf(err) != api.CodeBadRequest {
			t.Errorf("got %v", err)
		}
	}
}

func TestDraftCostsLittleMoreThanThePolicyInForce(t *testing.T) {
	var more strings.Builder
	for i := range 1100 {
		fmt.Fprintf(&more, "identity h%d %s\ntest allow * /a read\n", i, record.KeyOf(private(strconv.Itoa(i))))
	}
	small, large := signed(t, 1, ""), signed(t, 2, more.String())
	request := &apiv1.ShowRequest{Draft: large.Text}
	if _, err := Decide(acl.CompileFile(small.Network, small.File), request, alone); api.CodeOf(err) != api.CodeTooLarge {
		t.Errorf("beside a small policy: %v", err)
	}
	if _, err := Decide(acl.CompileFile(large.Network, large.File), request, alone); err != nil {
		t.Errorf("beside a policy of its size: %v", err)
	}
}

func TestReturningReaders(t *testing.T) {
	out, in := signed(t, 1, fmt.Sprintf("retired %s 2026-01-01T00:00:00Z\nretired %s 2026-01-01T00:00:00Z\n", web, ci)), signed(t, 2, "")
	if got := ReturningReaders(acl.CompileFile(out.Network, out.File), acl.CompileFile(in.Network, in.File)); !slices.Equal(got, []string{"web"}) {
		t.Errorf("got %q", got)
	}
}
