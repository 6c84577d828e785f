package statuscmd

import (
	"slices"
	"strings"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

func TestOrderOfStatus(t *testing.T) {
	s := &apiv1.StatusResponse{Mirrors: []*apiv1.Mirror{{Name: "web", Prefix: "/p", Dir: "/d"}}}
	for _, c := range []struct {
		terminal, verbose bool
		rows, mirror      string
	}{
		{false, false, "state policy peers entries view blocks disk network mirror", "/p -> /d"},
		{true, false, "state mirror policy peers entries disk", "web: /p -> /d"},
		{true, true, "state mirror policy peers entries view blocks disk network", "web: /p -> /d"},
	} {
		var names []string
		for _, row := range statusRows(&cli.Env{Stdout: &cli.Output{}, Socket: "/none", Verbose: c.verbose}, s, c.terminal) {
			if row[0] == "mirror" && !strings.HasPrefix(row[1], c.mirror) {
				t.Errorf("%+v: %q", c, row)
			}
			if row[0] != "page" {
				names = append(names, row[0])
			}
		}
		if got := strings.Join(names, " "); got != c.rows {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestLongOutputKeepsTheLineThatDatesIt(t *testing.T) {
	rows := outputRows("at 10:00:00 a change was refused\n" + strings.Repeat("noise\n", 30) + "the cause")
	if len(rows) != 12 || !strings.Contains(rows[0][1], "10:00:00") || !strings.Contains(rows[11][1], "the cause") {
		t.Errorf("%q", rows)
	}
}

func TestStatusNamesRelaysOnlyWhereAllMembersAreDialled(t *testing.T) {
	for peers, want := range map[int]string{64: "asks the rest through relays", 65: "asks the rest on demand"} {
		s := &apiv1.StatusResponse{Peers: make([]*apiv1.Peer, peers)}
		s.Peers[0] = &apiv1.Peer{Connected: true}
		rows := storeRows(&cli.Env{Socket: "/none"}, s, false)
		if !slices.ContainsFunc(rows, func(row []string) bool { return strings.HasSuffix(row[1], want) }) {
			t.Errorf("%d peers: %q", peers, rows)
		}
	}
}
