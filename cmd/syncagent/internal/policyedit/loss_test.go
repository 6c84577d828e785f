package policyedit

import (
	"fmt"
	"strings"
	"testing"

	"syncagent/acl"
)

func TestLossLines(t *testing.T) {
	var hosts []string
	for i := range 19 {
		hosts = append(hosts, fmt.Sprintf("web%02d", i+1))
	}
	at := func(prefix string, paths, unseen int, who ...string) acl.ReadLoss {
		return acl.ReadLoss{Who: who, Prefix: prefix, Paths: paths, Unseen: unseen}
	}
	for _, c := range []struct {
		name  string
		reads []acl.ReadLoss
		want  string
	}{
		{"nothing", nil, ""},
		{"all hosts", []acl.ReadLoss{at("/certs/web", 3, 0, hosts...)}, "web01 and 18 others would lose read access to 3 paths of /certs/web"},
		{"two", []acl.ReadLoss{at("/a", 1, 0, "x", "y")}, "x and y would lose read access to 1 path of /a"},
		{"unseen", []acl.ReadLoss{at("/b", 4, 1, "x")}, "x would lose read access to 4 paths of /b; this agent cannot read 1 of them, some of which may be deleted"},
		{"cut off", []acl.ReadLoss{at("/a", 1, 0, "x"), at("", 0, 0, "x")}, "x would lose read access to 1 path of /a\nx would get no more changes: no `peer` rule covers them"},
		{"too many", []acl.ReadLoss{at("/a", 3, 0, "x"), at("/b", 2, 0, "y"), at("/c", 1, 0, "z")}, "x would lose read access to 3 paths of /a\ny would lose read access to 2 paths of /b\nmore read rights would be lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := strings.Join(lossLines(c.reads, 2), "\n"); got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}
