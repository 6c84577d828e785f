package agent_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"syncagent/agent/agenttest"
	"syncagent/internal/record"
)

func TestFirstHostWithAnEmptiedDataDirIsNew(t *testing.T) {
	t.Parallel()
	n := agenttest.Genesis()
	first, other := newTestAgent(t, n), newTestAgent(t, n)
	policy := n.Policy(2, map[string]record.PublicKey{"first": first.key, "other": other.key})
	first.keepAddress()
	first.start()
	first.apply(policy)
	other.config.Bootstrap = first.addresses()
	other.start()
	other.apply(policy)
	if err := first.put("/password", "live"); err != nil {
		t.Fatal(err)
	}
	synced := func(a *testAgent) func() bool {
		return func() bool {
			got, _ := a.get("/password")
			return got == "live" && !a.status().GetNotSynced()
		}
	}
	eventually(t, "the value on the other host", synced(other))
	other.stop()
	first.stop()
	if err := errors.Join(os.WriteFile(first.config.PolicyFile(), policy, 0o600), os.RemoveAll(first.config.DataDir)); err != nil {
		t.Fatal(err)
	}
	first.start()
	if !first.status().GetNotSynced() {
		t.Fatal("it takes its empty store for the truth")
	}
	eventually(t, "the reason", func() bool {
		return strings.Contains(strings.Join(first.status().GetJoining(), ";"), "waits for one of the other members")
	})
	other.start()
	eventually(t, "the first sync", synced(first))
}

func TestStatusHasTheSizeOfTheDataDir(t *testing.T) {
	t.Parallel()
	a := startAgent(t, nil)
	eventually(t, "a size", func() bool { return a.status().GetDiskUsed() > 0 })
}
