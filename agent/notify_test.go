package agent_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/agent/agenttest"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// playSystemd returns a function that waits for a notification of the agents in this process.
func playSystemd(t *testing.T) (receive func(want string)) {
	socket := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	t.Setenv("NOTIFY_SOCKET", socket)
	return func(want string) {
		t.Helper()
		_ = conn.SetReadDeadline(time.Now().Add(patience))
		buffer := make([]byte, 100)
		for {
			n, err := conn.Read(buffer)
			if err != nil {
				t.Fatalf("no %s: %v", want, err)
			}
			if string(buffer[:n]) == want {
				return
			}
		}
	}
}

// systemd hears when the agent is ready, that it lives, and when it stops.
func TestAgentNotifiesSystemd(t *testing.T) {
	receive := playSystemd(t)
	t.Setenv("WATCHDOG_USEC", "300000")
	a := newTestAgent(t, agenttest.Genesis())
	a.start()
	receive("READY=1")
	receive("WATCHDOG=1")
	receive("WATCHDOG=1")
	go a.stop()
	receive("STOPPING=1")
	a.stop()
}

// Units that start after the agent get what was written while it was down. Only the limit of the wait excuses an old value.
func TestReadyWaitsForTheCatchUp(t *testing.T) {
	testkit.Slow(t)
	receive := playSystemd(t)
	n := agenttest.Genesis()
	one, two := newTestAgent(t, n), newTestAgent(t, n)
	policy := n.Policy(1, map[string]record.PublicKey{"one": one.key, "two": two.key})
	if err := os.WriteFile(one.config.PolicyFile(), policy, 0o644); err != nil {
		t.Fatal(err)
	}
	one.start()
	two.config.Bootstrap = one.addresses()
	two.start()
	receive("READY=1")
	receive("READY=1")
	eventually(t, "the second agent has synced", func() bool { return !two.status().GetNotSynced() && two.status().GetPolicySerial() == 1 })
	for _, password := range []string{"from a member that answers", "from one that is off"} {
		two.stop()
		if err := one.put("/password", password); err != nil {
			t.Fatal(err)
		}
		if password == "from one that is off" {
			one.stop()
		}
		began := time.Now()
		two.start()
		receive("READY=1")
		gaveUp := time.Since(began) >= 5*time.Second
		if got, err := two.get("/password"); got != password && !gaveUp {
			t.Errorf("ready with %q, %v; want %q", got, err, password)
		}
	}
}
