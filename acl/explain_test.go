package acl

import (
	"fmt"
	"testing"

	"syncagent/internal/record"
)

func TestRulesAt(t *testing.T) {
	text := mustParse(t, `syncagent-policy 1
identity web1 $web1
identity web2 $web2
retired $web2 2026-01-01T00:00:00Z
group @web web1 web2
@web peer
@web /hosts/{self} rw
* /public read
web1 / write
cn:grafana /metrics read
`)
	p := CompileFile(record.NetworkID{}, text)
	for _, c := range []struct{ who, path, want string }{
		{"web1", "/hosts/web1/x", "[{@web /hosts/web1 rw 7} {web1 / write 9}]"},
		{"web1", "/hosts/web2/x", "[{web1 / write 9}]"},
		{"web1", "/public", "[{* /public read 8} {web1 / write 9}]"},
		{"web1", "/.sys/x", "[]"},
		{"web2", "/public", "[]"},
		{"cn:grafana", "/metrics/cpu", "[{cn:grafana /metrics read 10}]"},
		{"cn:grafana", "/public", "[]"},
		{"nobody", "/public", "[]"},
	} {
		if got := fmt.Sprint(p.RulesAt(c.who, c.path)); got != c.want {
			t.Errorf("%s %s: %s, want %s", c.who, c.path, got, c.want)
		}
	}
	if (*Policy)(nil).RulesAt("web1", "/") != nil {
		t.Error("no policy has rules")
	}
}
