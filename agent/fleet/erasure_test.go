package fleet_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/fake"
	"syncagent/agent/fleet"
	"syncagent/agent/hostquestion"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/p2p"
)

var erasedItem = erasure.Item{Path: record.Tag{1}, Kind: erasure.None}

// erasingHost is a store and its mirrors. The store confirms the items that it has accepted.
type erasingHost struct {
	*fake.Store
	accepted *erasure.Set
	mirrors  erasingMirrors
}

func (h *erasingHost) Erasures() *erasure.Set { return h.accepted }

func (h *erasingHost) Erasing(items []erasure.Item, _ []record.Tag) ([]erasure.Obstacle, bool, error) {
	if !h.accepted.Implies(items[0]) {
		return []erasure.Obstacle{{Reason: erasure.Behind}}, false, nil
	}
	return nil, false, nil
}

type erasingMirrors struct {
	fake.NoMirrors
	obstacles []erasure.Obstacle
}

func (m *erasingMirrors) Erasing(context.Context, []erasure.Item, []record.Tag) []erasure.Obstacle {
	return m.obstacles
}

// erasingPair is the network of web1, which may read /pub and /app. It lists no peers, as before its start.
type erasingPair struct {
	fake.Network
	web1, web2 *erasingHost
	instead    func() ([]byte, error) // of the answer of web2
}

func (n *erasingPair) Peers() []*apiv1.Peer { return nil }

func (n *erasingPair) Ask(_ context.Context, key record.PublicKey, q []byte) ([]byte, error) {
	if n.instead != nil {
		return n.instead()
	}
	web2 := fleet.Responder{Self: key, Store: n.web2, Mirrors: &n.web2.mirrors}
	return hostquestion.Handlers{Values: web2}.Answer(n.web1.Self, q), nil
}

func newErasingPair(t *testing.T) *erasingPair {
	n := &erasingPair{}
	for _, h := range []**erasingHost{&n.web1, &n.web2} {
		*h = &erasingHost{Store: fake.NewStore(), accepted: erasure.NewSet([]erasure.Item{erasedItem})}
		(*h).setPolicy(t, 1)
	}
	return n
}

func (h *erasingHost) setPolicy(t *testing.T, serial int) {
	const text = "syncagent-policy 1\nserial %d\nidentity web1 %s\nidentity web2 %s\n* peer\nweb1 /pub rw\nweb1 /app rw\nweb2 / rw\n"
	file, err := acl.Parse(fmt.Appendf(nil, text, serial, h.Self, fake.SamplePeers["web2"]))
	if err != nil {
		t.Fatal(err)
	}
	h.InForce = acl.CompileFile(record.NetworkID{}, file)
}

// confirm asks as a caller that may read /pub, and returns the reasons of both hosts.
func (n *erasingPair) confirm(t *testing.T, question *apiv1.ErasureQuestion) (string, error) {
	own := fleet.Responder{Self: n.web1.Self, Store: n.web1, Peers: n, Ask: hostquestion.Over(n.Ask), Mirrors: &n.web1.mirrors}
	q := fleet.NewQuerier(own, "web1", "test", kv.New(t.Context(), kv.Options{Store: n.web1, Self: own.Self, Now: time.Now}))
	ctx := access.WithCaller(t.Context(), &access.Caller{Rights: fake.OnlyBelow{Read: []string{"/pub"}}})
	r, err := q.Confirm(ctx, connect.NewRequest(&apiv1.ConfirmErasureRequest{Question: question}))
	if err != nil {
		return "", err
	}
	var words []string
	for _, h := range r.Msg.GetHosts() {
		words = append(words, fmt.Sprint(h.GetName(), "=", h.GetConfirmed()))
		for _, reason := range h.GetReasons() {
			words = append(words, reason.GetCode())
			if reason.GetCode() == string(erasure.Mirror) {
				words = append(words, "("+reason.GetDetail()+")")
			}
		}
	}
	if len(r.Msg.GetDeparted()) > 0 {
		words = append(words, "departed")
	}
	return strings.Join(words, " "), nil
}

func TestG16_HostConfirmsOnlyByItsOwnAnswer(t *testing.T) {
	t.Parallel()
	answers := func(report []byte, err error) func(*erasingPair) {
		return func(n *erasingPair) { n.instead = func() ([]byte, error) { return report, err } }
	}
	mirrorOf := func(prefix string) func(*erasingPair) {
		return func(n *erasingPair) {
			n.web2.mirrors.obstacles = []erasure.Obstacle{{Reason: erasure.Mirror, Detail: "of\n" + prefix, DetailOf: prefix}}
		}
	}
	for name, c := range map[string]struct {
		prepare func(*erasingPair)
		want    string
	}{
		"done":                   {func(*erasingPair) {}, "web1=true web2=true"},
		"off":                    {answers(nil, p2p.ErrNotConnected), "web1=true web2=false off"},
		"another answer":         {answers(nil, nil), "web1=true web2=false earlier-release"},
		"garbage":                {answers([]byte{0xff}, nil), "web1=true web2=false failed"},
		"newer policy":           {func(n *erasingPair) { n.web2.setPolicy(t, 2) }, "web1=false behind web2=true"},
		"mirror":                 {mirrorOf("/pub"), "web1=true web2=false mirror (of /pub)"},
		"hidden from the caller": {mirrorOf("/app"), "web1=true web2=false mirror ()"},
		"invented item":          {func(n *erasingPair) { mirrorOf("/pub")(n); n.web2.accepted = nil }, "web1=true web2=false behind"},
	} {
		n := newErasingPair(t)
		c.prepare(n)
		got, err := n.confirm(t, &apiv1.ErasureQuestion{Items: erasure.AppendItems(nil, []erasure.Item{erasedItem})})
		if got != c.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestG7_ErasureAnswerNamesOnlyWhatTheAskerMayRead(t *testing.T) {
	t.Parallel()
	n := newErasingPair(t)
	n.web2.mirrors.obstacles = []erasure.Obstacle{
		{Reason: erasure.Mirror, Detail: "shown", DetailOf: "/pub"}, {Reason: erasure.Mirror, Detail: "secret", DetailOf: "/secret"},
	}
	asked := &apiv1.ErasureQuestion{Items: erasure.AppendItems(nil, []erasure.Item{erasedItem})}
	q, _ := proto.Marshal(&apiv1.HostQuestion{Question: &apiv1.HostQuestion_Erasure{Erasure: asked}})
	answer, _ := n.Ask(t.Context(), record.PublicKey{2}, q)
	if !strings.Contains(string(answer), "shown") || strings.Contains(string(answer), "secret") {
		t.Errorf("got %q", answer)
	}
}

func TestBadErasureQuestionIsRefused(t *testing.T) {
	t.Parallel()
	one := erasure.AppendItems(nil, []erasure.Item{erasedItem})
	for name, question := range map[string]*apiv1.ErasureQuestion{
		"none":       nil,
		"cut off":    {Items: append(one, 0)},
		"too many":   {Items: bytes.Repeat(one, erasure.MaxAsked+1)},
		"short key":  {Items: one, Empty: [][]byte{{1}}},
		"short dir":  {Items: one, Dirs: [][]byte{{1}}},
		"many dirs":  {Items: one, Dirs: slices.Repeat([][]byte{erasedItem.Path[:]}, erasure.MaxAsked+1)},
		"wrong kind": {Items: make([]byte, erasure.ItemSize)},
	} {
		if _, err := newErasingPair(t).confirm(t, question); api.CodeOf(err) != api.CodeBadRequest {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestG16_OnlyAnEphemeralHostThatHasSaidSoHasDeparted(t *testing.T) {
	t.Parallel()
	const permanent = "invite /.sys/invite/permanent write\n"
	for _, c := range []struct {
		rule string
		last record.Pulse
		want string
	}{
		{"", record.Stops, "off departed"},
		{"", record.Runs, "off"},
		{permanent, record.Stops, "off"},
		{permanent, record.Runs, "off"},
	} {
		n, now, invitation, guest := newErasingPair(t), time.Now(), record.PublicKey{7}, record.PublicKey{8}
		n.instead = func() ([]byte, error) { return nil, p2p.ErrNotConnected }
		file, err := acl.Parse(fmt.Appendf(nil, "syncagent-policy 1\nidentity web1 %s\nidentity invite %s\nretired %[2]s 2100-01-01T00:00:00Z\n"+
			"group @all web1\n@all peer\ninvite /.sys/invite/@all/20d/1 write\n%s", n.web1.Self, invitation, c.rule))
		if err != nil {
			t.Fatal(err)
		}
		seen := []record.Sighting{
			{By: invitation, Host: guest, At: record.HLCFromMilli(now.UnixMilli() - 1)}, record.Heartbeat(guest, "guest", now.UnixMilli(), c.last),
		}
		n.web1.InForce = acl.CompileFile(record.NetworkID{}, file).WithHosts(record.NetworkID{}, seen, acl.Observer{Self: n.web1.Self, Now: now})
		got, err := n.confirm(t, &apiv1.ErasureQuestion{Items: erasure.AppendItems(nil, []erasure.Item{erasedItem})})
		if err != nil || !strings.HasSuffix(got, "=false "+c.want) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
