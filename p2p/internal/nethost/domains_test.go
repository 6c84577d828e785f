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

// A first host founds its network only if the names of its peers are missing. Bare and .local names go to other services than DNS.
func TestNameOfAPeerThatDoesNotExistYet(t *testing.T) {
	emptyList := searchDomains("search .\n", "web1.own.test")
	for what, c := range map[string]struct {
		name       string
		domains    []string
		fails      []string
		timeout    bool
		unanswered bool
	}{
		"an empty search list":            {name: "web2", domains: emptyList, fails: []string{"web2", "web2."}},
		"the host's own domain fails":     {name: "web2", domains: emptyList, fails: []string{"web2.own.test."}, unanswered: true},
		"the host's own domain is .local": {name: "web2", domains: searchDomains("search .", "web1.local"), fails: []string{"web2", "web2.local."}},
		"the bare name times out":         {name: "web2", domains: []string{"a.test"}, fails: []string{"web2"}, timeout: true},
		"its domain times out, too":       {name: "web2", domains: []string{"a.test"}, fails: []string{"web2", "web2.a.test."}, timeout: true, unanswered: true},
		"it times out, and has no domain": {name: "web2", fails: []string{"web2", "web2."}, timeout: true, unanswered: true},
		".local is refused":               {name: "web2.local", fails: []string{"web2.local", "web2.local."}},
		".local times out":                {name: "web2.local", fails: []string{"web2.local", "web2.local."}, timeout: true},
		".local, and DNS is down":         {name: "web2.local", fails: []string{"web2.local", "web2.local.", missingName}, unanswered: true},
		"a zone below .local fails":       {name: "web2.corp.local", fails: []string{"web2.corp.local", "web2.corp.local."}, unanswered: true},
	} {
		lookup := Lookup(func(_ context.Context, _, name string) ([]net.IP, error) {
			fails := slices.Contains(c.fails, name)
			return nil, &net.DNSError{Name: name, IsNotFound: !fails, IsTimeout: fails && c.timeout}
		})
		_, err := lookup.InEveryDomain(c.domains)(t.Context(), "ip", c.name)
		if err == nil || Unanswered(err) != c.unanswered {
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
		"search .\n":                            {"own.test"},
		"search a.test\nsearch\n":               {"own.test"},
		"domain a.test\nsearch b.test. c.test":  {"b.test", "c.test"},
		"search b.test\ndomain a.test\n#search": {"a.test"},
	} {
		if got := searchDomains(conf, "web1.own.test"); !slices.Equal(got, want) {
			t.Errorf("%q: %q", conf, got)
		}
	}
	if got := searchDomains("search .\n", "web1"); got != nil {
		t.Errorf("a host without a domain: %q", got)
	}
}
