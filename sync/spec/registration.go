package spec

import (
	"cmp"
	"net/netip"
	"path"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/placeholder"
)

// Address stands for the IP address of each host in a registration.
const Address = "{address}"

// Limits of a registration.
const (
	MinTTL              = 3 * time.Second
	MaxTTL              = 7 * 24 * time.Hour
	MaxRegistrationText = 16 << 10 // bytes
	MaxRegistrations    = 100      // in a configuration, and from the groups of a host
)

// Registration is one value that a host keeps about itself. With a TTL it is a heartbeat, and without one a fact.
type Registration struct {
	// for logs, status and `syncagent registrations pause`; default: the path
	Name string `yaml:"name" example:"web"`
	// where the value is stored; it must have {self}, the name of this host, or {address}
	Path string `yaml:"path" required:"true" example:"'/backends/web/{self}'"`
	// the value; {self} and {address} are filled in
	Text string `yaml:"text" is:"text" required:"true" example:"'{address}:80'"`
	// {address} is the address from which this host sends to this network, and must be in it; default: by the default route, IPv4 first
	Network string `yaml:"network" example:"10.0.0.0/8"`
	// the value expires after this time, and is renewed after a third of it; default: it stays, and is written only when it changes
	TTL Duration `yaml:"ttl" example:"1m"`
	// health check that must pass before each renewal; {address} is filled in. A plain string is run by the shell
	Probe []string `yaml:"probe" is:"command" needs:"ttl" why:"after which the value of a failing host would go" example:"[curl, -fsS, 'http://{address}:80/']"`
	// the probe selects the hosts that have a role, such as the primary of a database: a failure deletes the value at once, and raises no alarm
	ProbeSelectsRole bool `yaml:"probe_selects_role" needs:"probe" why:"to select the role" example:"false"`
	// time limit for the probe; default: a third of ttl, at most 30s
	Timeout Duration `yaml:"timeout" needs:"probe" why:"to run" example:"5s"`
}

// Title is the registration's name, or its path.
func (r *Registration) Title() string { return cmp.Or(r.Name, r.Path) }

// Interval returns the time between two renewals. One failed probe does not let the value expire.
func (r *Registration) Interval() time.Duration { return time.Duration(r.TTL) / 3 }

// ProbeTimeout returns the time limit of the probe.
func (r *Registration) ProbeTimeout() time.Duration {
	return cmp.Or(time.Duration(r.Timeout), min(r.Interval(), DefaultTimeout))
}

// check looks at what no tag says.
func (r *Registration) check(k *checker) {
	differs := selfpath.In(r.Path) || strings.Contains(r.Path, Address)
	unknown := placeholder.Check(r.Path, selfpath.Word, Address)
	switch err := cmp.Or(record.CheckPath(r.Path), CheckPrefix(r.Path)); {
	case r.Path == "":
	case err != nil:
		k.note(Refuses, "path", err)
	case !differs && unknown != nil: // it was meant to tell the hosts apart
		k.note(Refuses, "path", unknown)
	case !differs:
		k.refuse("path", "all hosts would write the same value: want a path such as %s", path.Join(r.Path, selfpath.Word))
	}
	if _, err := netip.ParsePrefix(r.Network); r.Network != "" && err != nil {
		k.refuse("network", "want a network such as 10.0.0.0/8, not %q", r.Network)
	}
	ttl := time.Duration(r.TTL)
	if ttl != 0 && (ttl < MinTTL || ttl > MaxTTL) {
		k.refuse("ttl", "want %s to %s, not %s", Duration(MinTTL), Duration(MaxTTL), r.TTL)
	}
	if ttl > 0 && (r.Timeout < 0 || time.Duration(r.Timeout) > ttl/2) {
		k.refuse("timeout", "want at most half of ttl, or the value could expire while a probe is passing")
	}
	if selfpath.In(r.Probe...) {
		k.refuse("probe", "only %s is filled in here, not %s", Address, selfpath.Word)
	}
}
