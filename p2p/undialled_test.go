package p2p

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// TestLeftOutMembersAreDialledOnDemand has a host that dials ten members, and others that dial only one.
func TestLeftOutMembersAreDialledOnDemand(t *testing.T) {
	testkit.Slow(t)
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 24)
		policy.Private = map[string][]record.PublicKey{}
		for i, k := range policy.Keys {
			policy.Private[fmt.Sprint("/n", i)] = []record.PublicKey{k, policy.Keys[len(keys)-1]}
		}
		hs := []*agent{start(t, "n0", newFake(keys[0], policy), Options{})}
		for i := 1; i < len(keys)-1; i++ {
			hs = append(hs, start(t, fmt.Sprint("n", i), newFake(keys[i], policy), Options{Connections: 1, Bootstrap: hs[0].node.Addrs()}))
		}
		time.Sleep(rushWindow)
		asker := start(t, "asker", newFake(keys[len(keys)-1], policy), Options{Connections: neighbours, Bootstrap: hs[0].node.Addrs()})
		time.Sleep(2 * syncEvery)
		leftOut := slices.DeleteFunc(slices.Clone(hs), func(h *agent) bool { return asker.node.Connected(h.self) })
		if len(leftOut) < 3 {
			t.Fatalf("only %d members are left out", len(leftOut))
		}

		asked, reader := leftOut[0], leftOut[1]
		if _, err := asker.node.Report(t.Context(), asked.self); err != nil || !asker.node.Connected(asked.self) {
			t.Errorf("a question has made no connection: %v", err)
		}
		asker.publish([]byte("secret"), "/"+reader.name+"/key")
		eventuallyIn(t, fetchEvery, func() bool { return asker.node.Connected(reader.self) }, "the reader is dialled")
		eventually(t, func() bool { return reader.holds("/"+reader.name) == 1 }, "it has the value")
		if asker.node.Connected(leftOut[2].self) {
			t.Error("a member was dialled without a need")
		}
		asker.node.DialRest(t.Context())
		if n := connectedPeers(asker); n != len(hs) {
			t.Errorf("%d of %d are connected in the end", n, len(hs))
		}
	})
}
