package nethost

import (
	"context"
	"net"
	"slices"
	"testing"
)

func TestNameIsMissingOnlyIfEveryDomainSaysSo(t *testing.T) {
	two := []string{"a.test", "b.test"}
	for what, c := range map[string]struct {
		name    string
		domains []string
		fails   []string // lookups without an answer
		want    bool
	}{
		"no such name":                   {"web1", two, nil, false},
		"the first domain fails":         {"web1", two, []string{"ip4 web1.a.test."}, true},
		"the last one fails for IPv6":    {"web1", two, []string{"ip6 web1.b.test."}, true},
		"a single label is refused":      {"web1", two, []string{"ip web1", "ip4 web1.", "ip6 web1."}, false},
		"the same without a domain":      {"web1", nil, []string{"ip web1", "ip4 web1.", "ip6 web1."}, false},
		"no domain, and all names fail":  {"web1", nil, []string{"ip web1", "ip4 web1.", "ip4 no-such-host.example."}, true},
		"a name with a dot fails itself": {"web1.test", two, []string{"ip4 web1.test."}, true},
		"a full name has no domain":      {"web1.test.", two, []string{"ip4 web1.test.a.test."}, false},
	} {
		lookup := Lookup(func(_ context.Context, family, name string) ([]net.IP, error) {
			return nil, &net.DNSError{Name: name, IsNotFound: !slices.Contains(c.fails, family+" "+name)}
		})
		_, err := lookup.InEveryDomain(c.domains)(t.Context(), "ip", c.name)
		if err == nil || Unanswered(err) != c.want {
			t.Errorf("%s: %#v", what, err)
		}
	}
}

func TestNameThatResolvesIsAskedOnce(t *testing.T) {
	lookup := Lookup(func(_ context.Context, family, name string) ([]net.IP, error) {
		if family != "ip" || name != "web1" {
			t.Errorf("%s %s is asked", family, name)
		}
		return []net.IP{net.IPv6loopback}, nil
	})
	if ips, err := lookup.InEveryDomain([]string{"a.test"})(t.Context(), "ip", "web1"); err != nil || len(ips) != 1 {
		t.Error(ips, err)
	}
}

func TestSearchDomains(t *testing.T) {
	for conf, want := range map[string][]string{
		"nameserver 192.0.2.1\n":                {"own.test"},
		"search .\n":                            nil,
		"domain a.test\nsearch b.test. c.test":  {"b.test", "c.test"},
		"search b.test\ndomain a.test\n#search": {"a.test"},
	} {
		if got := searchDomains(conf, "web1.own.test"); !slices.Equal(got, want) {
			t.Errorf("%q: %q", conf, got)
		}
	}
}
