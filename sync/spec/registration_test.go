package spec

import (
	"testing"
	"time"
)

func TestCheckOfARegistration(t *testing.T) {
	minute := Duration(time.Minute)
	for _, c := range []struct {
		entry Registration
		key   string // of the only fault
	}{
		{Registration{Path: "/a/{self}", Text: "x"}, ""},
		{Registration{Path: "/a/{address}", Text: "x", Network: "fd00::/8", TTL: minute, Probe: []string{"true"}}, ""},
		{Registration{Path: "/a/web1", Text: "x"}, "path"},
		{Registration{Path: "/.sys/{self}", Text: "x"}, "path"},
		{Registration{Path: "a/{self}", Text: "x"}, "path"},
		{Registration{Path: "/a/{self}"}, "text"},
		{Registration{Path: "/a/{self}", Text: "x", Network: "10.0.0.1"}, "network"},
		{Registration{Path: "/a/{self}", Text: "x", TTL: Duration(time.Second)}, "ttl"},
		{Registration{Path: "/a/{self}", Text: "x", Probe: []string{"true"}}, "probe"},
		{Registration{Path: "/a/{self}", Text: "x", TTL: minute, Probe: []string{"ping {self}"}}, "probe"},
		{Registration{Path: "/a/{self}", Text: "x", TTL: minute, Probe: []string{"true"}, Timeout: minute}, "timeout"},
	} {
		keys := ""
		for _, f := range Check(&c.entry, Context{}) {
			keys += f.Key
		}
		if keys != c.key {
			t.Errorf("%+v: faults at %q, want %q", c.entry, keys, c.key)
		}
	}
}
