package agent_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"syncagent/agent"
	"syncagent/agent/agenttest"
)

// knownMetrics returns the name of every metric that an agent can have, with its help where it is one of ours.
func knownMetrics(t *testing.T) map[string]string {
	t.Helper()
	known := map[string]string{}
	// Those with a fixed description, also if they have no value yet, from a whole agent.
	a := newTestAgent(t, agenttest.Genesis())
	a.start()
	descs := make(chan *prometheus.Desc)
	go func() {
		a.agent.Registry().Describe(descs)
		close(descs)
	}()
	for d := range descs {
		m := regexp.MustCompile(`fqName: "([^"]+)", help: "([^"]*)"`).FindStringSubmatch(d.String())
		known[m[1]] = m[2]
	}
	// Those that depend on what there is, from one that has a peer, a mirror and an alarm.
	a = newFleet(t, 2, nil, func(_ int, c *agent.Config) {
		mirrorTo(c, "true")
		c.Mirrors[0].Name = "m"
	})[0]
	a.agent.Alarms().Raise("paused", "", "m")
	eventually(t, "the clock of the peer is known", func() bool {
		a.agent.Alarms().Raise("mirror-held", "m", "m") // the agent soon finds that it is not so
		families, err := a.agent.Registry().Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			known[f.GetName()] = f.GetHelp()
		}
		return known["syncagent_peer_clock_skew_seconds"] != "" && known["syncagent_mirror_alarm"] != ""
	})
	return known
}

var update = flag.Bool("update", false, "write the table of metrics in docs/monitoring.md")

// TestMetricsAreDocumented holds the table of docs/monitoring.md to what an agent tells. With -update it writes the table.
func TestMetricsAreDocumented(t *testing.T) {
	const file = "../docs/monitoring.md"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	known := knownMetrics(t)
	var rows strings.Builder
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if short, ours := strings.CutPrefix(name, "syncagent_"); ours {
			fmt.Fprintf(&rows, "| `%s` | %s |\n", short, known[name])
		}
	}
	table := regexp.MustCompile(`(?m)^\| metric \|.*\n\|[-|]+\n((?:\|.*\n)+)`).FindSubmatchIndex(text)
	if table == nil {
		t.Fatalf("%s has no table of metrics", file)
	}
	want := string(text[:table[2]]) + rows.String() + string(text[table[3]:])
	switch {
	case want == string(text):
	case *update:
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("run this test with -update; the table is not:\n%s", rows.String())
	}
}

// TestAlertsAndDashboardNameMetrics holds that every metric that the alert rules and the dashboard ask for exists.
func TestAlertsAndDashboardNameMetrics(t *testing.T) {
	known := knownMetrics(t)
	asked := 0
	for _, file := range []string{"../configs/alerts.yml", "../configs/dashboard.json"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`\b(syncagent|process|go)_[a-z0-9_]+`).FindAllString(string(text), -1) {
			asked++
			for _, part := range []string{"_bucket", "_sum", "_count"} { // of a histogram
				if whole := strings.TrimSuffix(name, part); known[whole] != "" {
					name = whole
				}
			}
			if known[name] == "" {
				t.Errorf("%s asks for %s, which does not exist", file, name)
			}
		}
	}
	if asked < 20 {
		t.Errorf("found %d names", asked)
	}
}
