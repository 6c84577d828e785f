//go:build linux && !client

package services

import (
	"strings"
	"testing"

	"syncagent/acl"
)

func TestHostsShareARoleOnlyIfTheyGetTheSameServices(t *testing.T) {
	f, err := Parse("test", []byte(`
"@web": {mirrors: [{name: site, prefix: /site, dir: /srv/site}]}
"@db": {mirrors: [{name: conf, prefix: /db, dir: /srv/db}]}
"@own": {mirrors: [{name: own, prefix: "/hosts/{self}", dir: /srv/own}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	var hosts []Host
	for _, line := range []string{"web1 @web", "web2 @other @web", "both @web @db", "db @db", "own1 @own @web", "own2 @own @web", "none", "other @other"} {
		words := strings.Fields(line)
		hosts = append(hosts, Host{acl.Identity{Alias: words[0]}, words[1:]})
	}
	var got []string
	for _, h := range f.onePerRole(hosts) {
		got = append(got, h.Alias)
	}
	if want := "web1 both db own1 own2 none"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %s", got, want)
	}
}

func TestComparerTellsHostsApart(t *testing.T) {
	parse := func(dir string) File {
		f, err := Parse("test", []byte(`"@web": {mirrors: [{name: site, prefix: /site, dir: /srv/site}, {name: own, prefix: /own, dir: "`+dir+`"}]}`))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	before, after, comparer := parse("/srv/web1"), parse("/srv/{self}"), Comparer{}
	for host, want := range map[string]int{"web1": 0, "web2": 1, "web3": 1} {
		old, _ := before.For(host, []string{"@web"})
		next, _ := after.For(host, []string{"@web"})
		if got := comparer.Compare(old, next); len(next) != 2 || len(got) != want {
			t.Errorf("%s: %v, want %d changes", host, got, want)
		}
	}
	if len(comparer) != 4 {
		t.Errorf("%d comparisons, want one for the shared service and one for each host", len(comparer))
	}
}
