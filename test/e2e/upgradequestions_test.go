package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostquestion"
	"syncagent/agent/keys"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/test/member"
	"syncagent/test/process"
)

// TestUpgradeKeepsTheAnswersOfAHost puts every question between hosts to one agent: before its upgrade, after it, and after a downgrade.
// It asks as this release does and as 0.10.0 does, and the answers must stay the same.
func TestUpgradeKeepsTheAnswersOfAHost(t *testing.T) {
	t.Parallel()
	f := previousFleet(t)
	h, older := f.Hosts[0], f.Hosts[0].Program
	f.Hosts = f.Hosts[:1]
	h.Configure(inWaves + "  - {prefix: '/own/{self}', dir: own, waves: [1, all], hold: 1s}\n")
	f.StartWith(process.Everything)
	for _, text := range []string{"first\n", "good\n"} { // a mirror has no verdict on the write that first fills it
		h.MustBatch(map[string]string{"/conf/a": text, "/own/a/file": text, "/gone": "soon"})
		for _, file := range []string{"files/a", "own/file"} {
			process.Eventually(t, func() error { return process.FileIs(filepath.Join(h.Dir, file), text) })
		}
	}
	asker := startAsker(t, f) // only now, because it answers no question, and the waves would wait for it
	h.Must("rm", "/gone")
	versions := map[string]record.Version{}
	for _, path := range []string{"/conf/a", "/own/a/file"} {
		got, err := h.Client.KV.Get(t.Context(), connect.NewRequest(&apiv1.GetRequest{Path: path}))
		mustSucceed(t, err)
		versions[path], _, err = record.ParseVersion(got.Msg.GetEntry().GetVersion())
		mustSucceed(t, err)
	}
	const waves = `waves: ["1", "all"] tests: 1`
	change := fmt.Sprintf(`%s change {path: "/conf/a" version: "%s"}`, waves, versions["/conf/a"])
	item := erasure.Item{Path: asker.Network.ID.PathKey("/conf/a"), Version: versions["/conf/a"], Kind: erasure.Single}
	exchanges := []struct{ question, answerHas string }{
		{`change {` + change + `}`, "passed:"}, // only after the hold, from when on the answers stay the same
		{fmt.Sprintf(`writes {%s prefixes: "/own/a" writes {path: "/0" version: "%s"}}`, waves, versions["/own/a/file"]), "KIND_WELL"},
		{`fill {` + waves + ` prefixes: "/conf" uses_of: "/conf/a"}`, "KIND_WORKS"},
		{`activity {paths: "/conf/a"}`, "reloads"},
		{`uses {paths: "/conf/a"}`, "live"},
		{`deletes {first: "/a" last: "/z"}`, "digest"},
		{`erasure {items: "` + escaped(erasure.AppendItems(nil, []erasure.Item{item})) + `"}`, "behind"},
		{`modes {paths: "/conf/a"}`, "STATE_PRESENT"},
		{`refusal {` + change + `}`, "NONE_NOTED"},
		{`refusal {` + change + ` ended: true}`, "NONE_NOTED"},
		{`news {topic: "any"}`, "NONE_NOTED"},
		{`shutdown {}`, "NONE_NOTED"},
		{`left {}`, "NONE_NOTED"},
	}
	key, err := record.ParsePublicKey(strings.Fields(h.Identity)[2])
	mustSucceed(t, err)
	asks := map[string]hostquestion.Ask{"this release": hostquestion.Over(asker.Node.Ask), "0.10.0": hostquestion.Over(asV010(asker.Node.Ask))}
	first := map[string]string{} // by question
	for round, program := range []string{older, process.Program, older} {
		if round > 0 { // the first round also waits for the verdicts, which a restart would interrupt
			restartWith(h, program)
		}
		process.Eventually(t, func() error { return asker.Node.Reach(t.Context(), key) })
		for _, e := range exchanges {
			q := &apiv1.HostQuestion{}
			mustSucceed(t, prototext.Unmarshal([]byte(e.question), q))
			for as, ask := range asks {
				process.Eventually(t, func() error { // the mirrors may be starting
					answer, err := ask(t.Context(), key, q)
					got := mayDiffer.ReplaceAllString(answer.String(), "")
					if err != nil || !strings.Contains(got, e.answerHas) || (first[e.question] != "" && got != first[e.question]) {
						return fmt.Errorf("%s, asked by %s: %s\ngot {%s}, %v\nat first {%s}", program, as, e.question, got, err, first[e.question])
					}
					first[e.question] = got
					return nil
				})
			}
		}
	}
}

// mayDiffer matches a duration, and a field that 0.10.0 does not have.
var mayDiffer = regexp.MustCompile(` *(for_ms:\d+|recognised:false)`)

// escaped returns bytes as the text format of protobuf has them in a string.
func escaped(raw []byte) (text string) {
	for _, b := range raw {
		text += fmt.Sprintf(`\x%02x`, b)
	}
	return text
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// asV010 takes out of a question what a host of 0.10.0 does not send.
func asV010(send hostquestion.Transport) hostquestion.Transport {
	return func(ctx context.Context, to record.PublicKey, question []byte) ([]byte, error) {
		q := &apiv1.WaveQuestion{}
		if err := proto.Unmarshal(question, q); err != nil || !q.GetWantsHostAnswer() {
			return nil, fmt.Errorf("a host of 0.10.0 has got a HostAnswer, and asks %x", question)
		}
		q.WantsHostAnswer = false
		question, _ = proto.Marshal(q) // it has just been read
		return send(ctx, to, question)
	}
}

// startAsker starts a fleet with one more member, which runs in this process and has no mirrors.
func startAsker(t *testing.T, f *process.Fleet) *member.Member {
	t.Helper()
	h, m := f.Hosts[0], &member.Member{Name: "asker", Dir: process.TempDir(t), Key: newKey(t)}
	f.Extra = []string{"identity asker " + record.KeyOf(m.Key).String()}
	f.Start()
	f.Apply(process.Everything, "asker peer", "asker / read")
	network, err := record.ParseNetworkID(h.Status().GetNetwork())
	mustSucceed(t, err)
	admin, err := keys.Load(filepath.Join(h.Dir, "admin.key"))
	mustSucceed(t, err)
	policy, err := h.Client.Policy.Show(t.Context(), connect.NewRequest(&apiv1.ShowRequest{}))
	mustSucceed(t, err)
	m.Network = &member.Network{ID: network, Admins: []record.PublicKey{record.KeyOf(admin)}, Policy: policy.Msg.GetSigned()}
	t.Cleanup(func() { mustSucceed(t, m.Stop()) })
	mustSucceed(t, m.Open(crdtstore.Options{}))
	mustSucceed(t, m.Connect(p2p.Options{Listen: []string{"/ip4/127.0.0.1/tcp/0"}, Bootstrap: addresses(h)}, m.Store))
	return m
}

// TestUpgradeLetsAHostAskTheOtherRelease has one host of each release among two of the other one. It must fill a new mirror with what
// they run instead of a stopped change, and get their confirmation of an erasure.
func TestUpgradeLetsAHostAskTheOtherRelease(t *testing.T) {
	t.Parallel()
	for name, upgraded := range map[string][]string{"asker": {"a"}, "others": {"b", "c"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := previousFleet(t)
			asker, others := f.Hosts[0], &process.Fleet{T: t, Hosts: f.Hosts[1:]}
			for _, h := range f.Hosts {
				if slices.Contains(upgraded, h.Name) {
					h.Program = process.Program
				}
			}
			for _, h := range others.Hosts {
				h.Configure(inWaves)
			}
			f.StartWith(process.Everything)
			good := goodChange(t, others, asker, "at first")
			asker.MustPut("/conf/a", "refused\n")
			awaitStopped(t, others, good, "refused\n")
			asker.Configure(inWaves)
			restartWith(asker, asker.Program)
			f.Connect()
			awaitStopped(t, f, good, "refused\n")

			asker.MustPut("/secret", "old")
			asker.MustPut("/secret", "new")
			if e := mustErase(asker, "/secret"); e.obstacles() != "" {
				t.Errorf("not confirmed: %s", e.obstacles())
			}
		})
	}
}
