package nethost

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
)

// Unanswered reports whether a lookup has failed without the answer that there is no such name.
func Unanswered(err error) bool {
	lookup, ok := errors.AsType[*net.DNSError](err)
	return ok && !lookup.IsNotFound
}

// InEveryDomain returns a Lookup that finds no such name only if that is the answer in each search domain, for each IP version.
// The resolver tries them all, but returns one error only, and even with StrictErrors it hides a server that refuses.
func (lookup Lookup) InEveryDomain(domains []string) Lookup {
	return func(ctx context.Context, family, name string) ([]net.IP, error) {
		ips, err := lookup(ctx, family, name)
		failed, ok := errors.AsType[*net.DNSError](err)
		isSkipped := len(domains) > 0 && !strings.Contains(name, ".")      // by fullNames, so its own timeout says nothing
		if !ok || (failed.IsTimeout && !isSkipped && !isMulticast(name)) { // to ask again would take as long again
			return ips, err
		}
		versions := []string{family}
		if family == "ip" {
			versions = []string{"ip4", "ip6"}
		}
		for _, full := range fullNames(name, domains) {
			for _, version := range versions {
				ips, err = lookup(ctx, version, full)
				if lookup.bypassesDNS(ctx, strings.TrimSuffix(full, "."), err) {
					err = &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
					break
				}
				if err == nil || Unanswered(err) {
					return ips, err
				}
			}
		}
		return nil, err
	}
}

// missingName exists nowhere, and only a working name server can say so: RFC 6761 has caches pass it on.
const missingName = "no-such-host.example."

// isMulticast reports whether a name is one of multicast DNS, where a missing name gets no answer. A zone such as corp.local has a server.
func isMulticast(name string) bool {
	_, domain, _ := strings.Cut(strings.TrimSuffix(name, "."), ".")
	return strings.EqualFold(domain, "local")
}

// bypassesDNS reports whether the lookup of a name has failed only because it has no dot, or is one of multicast DNS. systemd-resolved
// sends no such name to a server, and fails if it knows no host of that name. Docker passes that on for a container that does not run.
func (lookup Lookup) bypassesDNS(ctx context.Context, name string, err error) bool {
	failed, ok := errors.AsType[*net.DNSError](err)
	if !ok || failed.IsNotFound {
		return false
	}
	refusesLabel := !failed.IsTimeout && !strings.Contains(name, ".")
	if !refusesLabel && !isMulticast(name) {
		return false
	}
	_, err = lookup(ctx, "ip4", missingName)
	return !Unanswered(err)
}

// fullNames returns what a name may stand for. One without a dot stands for itself only if there is no domain.
func fullNames(name string, domains []string) (names []string) {
	if strings.HasSuffix(name, ".") {
		return []string{name}
	}
	for _, domain := range domains {
		names = append(names, name+"."+domain+".")
	}
	if strings.Contains(name, ".") || len(domains) == 0 {
		names = append(names, name+".")
	}
	return names
}

// SearchDomains returns the domains in which the resolver looks for a name. Package net does not tell.
func SearchDomains() []string {
	conf, _ := os.ReadFile("/etc/resolv.conf") // the resolver does without it, too
	host, _ := os.Hostname()
	return searchDomains(string(conf), host)
}

// searchDomains follows package net: the last line counts, and if that leaves no domain, the one of the host's name. systemd-resolved
// writes "search ." for an empty list.
func searchDomains(conf, host string) (domains []string) {
	var listed []string
	for line := range strings.Lines(conf) {
		words := strings.Fields(line)
		switch {
		case len(words) > 0 && words[0] == "search":
			listed = words[1:]
		case len(words) > 1 && words[0] == "domain":
			listed = words[1:2]
		}
	}
	for _, domain := range listed {
		domain = strings.TrimSuffix(domain, ".")
		if domain != "" {
			domains = append(domains, domain)
		}
	}
	_, own, _ := strings.Cut(strings.TrimSuffix(host, "."), ".")
	if len(domains) == 0 && own != "" {
		return []string{own}
	}
	return domains
}
