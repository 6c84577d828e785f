package certs

import (
	"strings"
	"testing"
	"time"
)

func TestLostNames(t *testing.T) {
	ca := (*signed)(nil).sign(t, "authority", 3650*day, 1000*day)
	const again, later = "the same certificate again", "three days later"
	for _, tc := range []struct {
		name     string
		versions []string // the names of each, an hour apart
		want     string
	}{
		{"the first", []string{"www.a.org"}, ""},
		{"a renewal", []string{"www.a.org a.org", "a.org WWW.a.org"}, ""},
		{"a name more", []string{"www.a.org", "www.a.org a.org"}, ""},
		{"a name less", []string{"www.a.org", "www.a.org a.org", "www.a.org"}, "a.org"},
		{"another domain", []string{"www.a.org", "shop.b.org"}, "www.a.org"},
		{"another domain, renewed", []string{"www.a.org", "shop.b.org", "shop.b.org"}, "www.a.org"},
		{"repaired", []string{"www.a.org", "shop.b.org", "www.a.org"}, ""},
		{"accepted", []string{"www.a.org", "shop.b.org", again}, ""},
		{"accepted by time", []string{"www.a.org", "shop.b.org", later}, ""},
		{"lost after it was accepted", []string{"www.a.org", "shop.b.org", later, "www.a.org"}, "shop.b.org"},
		{"a wildcard covers one level", []string{"a.org www.a.org x.y.a.org", "*.a.org"}, "a.org x.y.a.org"},
		{"a wildcard is lost", []string{"*.a.org", "www.a.org"}, "*.a.org"},
		{"common names", []string{"web1", "web2"}, "web1"},
		{"authorities", []string{"authority 1", "authority 2"}, ""},
		{"an authority in place of a server", []string{"www.a.org", "authority 2"}, "www.a.org"},
	} {
		var versions []version
		var f File
		at := now
		for _, names := range tc.versions {
			if names == later {
				at = at.Add(3 * day)
				continue
			}
			if names != again {
				f, _ = Read([]byte(ca.sign(t, names, 90*day, 60*day).certPEM() + ca.certPEM()))
			}
			versions, at = append(versions, version{f, at}), at.Add(time.Hour)
		}
		got := ""
		if l := lossOf(versions); l.counts(at) {
			got = strings.Join(l.names, " ")
		}
		if got != tc.want {
			t.Errorf("%s: lost %q, want %q", tc.name, got, tc.want)
		}
	}
}
