package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml/token"

	"syncagent/agent/api"
	"syncagent/agent/server/listen"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/shell"
	"syncagent/internal/text/usertext"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// minHistory is how long superseded entries are kept in any case: the view's rules depend on it.
const minHistory = Duration(7 * 24 * time.Hour)

// minDeletes is the least that deletes are remembered.
const minDeletes = Duration(30 * 24 * time.Hour)

// maxValue is the most that limits.value can be; the format would hold twice that.
const maxValue = 1 << 30

const wantName = "want 1 to 63 letters, digits, dots, dashes and underscores, not %q"

var namePattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// isName reports whether a text is a valid name. The pattern leaves out the length, which would make it slow to compile.
func isName(text string) bool { return len(text) <= 63 && namePattern().MatchString(text) }

// check collects faults. Those with which an agent starts all the same are added by missing.
type check struct {
	from    origin
	written map[string]*token.Position // the keys that a file has, even with a zero value; may be nil
	// triggers are those of the configuration, which give a mirror commands besides its own.
	triggers []TriggerConfig

	faults   Faults
	errors   int    // how many of them are not Missing
	warnings Faults // settings that are accepted, but have no effect
}

// stopped reports whether there are more errors than anybody will see.
func (k *check) stopped() bool { return k.errors > maxFaults }

func (k *check) add(key, format string, args ...any) {
	k.faults = append(k.faults, Fault{Key: key, Message: fmt.Sprintf(format, args...)})
	k.errors++
}

// missing adds what is missing on this host, or what earlier releases took for something else; nil: nothing.
func (k *check) missing(key string, err error) {
	if err != nil {
		k.faults = append(k.faults, Fault{Key: key, Message: err.Error(), Missing: true})
	}
}

// words checks the settings that have to be one of a few words. Package spec checks those of entries.
func (k *check) words(list []setting) {
	for _, s := range list {
		if err := spec.CheckWord(s.tag, s.value.String()); err != nil {
			k.add(s.key, "%v", err)
		}
	}
}

// prefix checks a prefix of the store.
func (k *check) prefix(key, prefix string) {
	switch err := spec.CheckPrefix(prefix); {
	case prefix == "":
		k.add(key, "missing")
	case err != nil:
		k.add(key, "%v", err)
	}
}

func (k *check) between(key string, value, least, most int) {
	if value < least || value > most {
		k.add(key, "want %d to %d, not %d", least, most, value)
	}
}

// name refuses a name that something else has. Taken has the key of each name.
func (k *check) name(taken map[string]string, key, name string) {
	if other, twice := taken[name]; twice {
		k.add(key+".name", "%q is also the name of %s", name, other)
	}
	taken[name] = key
}

// user looks for a user that a setting names on this host.
func (k *check) user(key, name string) {
	if name != "" {
		_, err := usertext.User(name)
		k.missing(key, err)
	}
}

func (k *check) group(key, name string) {
	if name != "" {
		_, err := usertext.Group(name)
		k.missing(key, err)
	}
}

// Check returns all that is wrong with the settings. It looks at nothing but them and the names of users and groups.
// Network and admins may be missing: a host that is not initialised yet has a valid configuration; New refuses it.
func (c *Config) Check() Faults {
	var k check
	c.check(&k)
	return k.faults
}

func (c *Config) check(k *check) {
	if c.Name != "" && !isName(c.Name) {
		k.add("name", wantName, c.Name)
	}
	if c.DataDir == "" {
		k.add("data_dir", "missing")
	}
	c.checkTrust(k)
	c.checkAdmission(k)
	c.checkAddresses(k)
	c.checkAPI(k)
	c.checkLocalRules(k)
	if c.Store.MinFree < 16<<20 {
		k.add("store.min_free", "%s is too little to stop in time; the least is 16MiB", c.Store.MinFree)
	}
	if c.Store.History < minHistory {
		k.add("store.history", "%s is too short; the least is %s", c.Store.History, minHistory)
	}
	if c.Store.Deletes < minDeletes {
		k.add("store.deletes", "%s is too short: hosts that were away for longer bring deleted values back; the least is %s", c.Store.Deletes, minDeletes)
	}
	k.between("limits.requests", c.Limits.Requests, 1, 1<<20)
	k.between("limits.watches", c.Limits.Watches, 1, 1<<20)
	if c.Limits.PeerBytes < 64<<10 || c.Limits.PeerBytes > 1<<40 {
		k.add("limits.peer_bytes", "want 64KiB to 1TiB, not %s", c.Limits.PeerBytes)
	}
	k.between("limits.peer_origins", c.Limits.PeerOrigins, 1, 1<<20)
	if c.Limits.Value < record.MaxInlineValue || c.Limits.Value > maxValue {
		k.add("limits.value", "want 256KiB to 1GiB, not %s", c.Limits.Value)
	}
	names := map[string]string{} // of mirrors and templates
	c.checkMirrors(k, names)
	c.checkTemplates(k, names)
	c.checkRegistrations(k)
	c.checkTriggers(k)
	c.checkIndexes(k)
	k.words(c.settings())
}

func (c *Config) checkTrust(k *check) {
	if c.Network != "" {
		if _, err := record.ParseNetworkID(c.Network); err != nil {
			k.add("network", "%v; leave it out, and `syncagent init` or `syncagent join` fills it in", err)
		}
		if len(c.Admins) == 0 {
			k.add("admins", "missing: a network needs at least one admin key")
		}
	}
	if len(c.Admins) > record.MaxAdmins {
		k.add("admins", "%d keys, the limit is %d", len(c.Admins), record.MaxAdmins)
	}
	for i, admin := range c.Admins {
		key := fmt.Sprintf("admins[%d]", i)
		if _, err := record.ParsePublicKey(admin); err != nil {
			k.add(key, "%v", err)
		} else if slices.Index(c.Admins, admin) < i {
			k.add(key, "%s is here twice", admin)
		}
	}
}

const wantAddress = "want HOST:PORT or a multiaddress such as /dns4/db1/tcp/7424, with or without /p2p/ID (QUIC only with), not %q"

func (c *Config) checkAddresses(k *check) {
	if len(c.Listen) == 0 {
		k.add("listen", "missing: other agents could not reach this one")
	}
	for i, a := range c.Listen {
		if err := peeraddr.CheckListen(a); err != nil {
			k.add(fmt.Sprintf("listen[%d]", i), "want HOST:PORT such as 0.0.0.0:7424, /ip4/ADDRESS/tcp/PORT or /ip4/ADDRESS/udp/PORT/quic-v1 (or ip6), not %q", a)
		}
	}
	for i, a := range c.Announce {
		if err := peeraddr.CheckAnnounce(a); err != nil {
			k.add(fmt.Sprintf("announce[%d]", i), "want HOST:PORT or a multiaddress such as /dns4/db1/tcp/7424 or /dns4/db1/udp/7424/quic-v1, not %q", a)
		}
	}
	for i, a := range c.Bootstrap {
		if err := peeraddr.CheckBootstrap(a); err != nil {
			k.add(fmt.Sprintf("bootstrap[%d]", i), wantAddress, a)
		} else {
			k.missing(fmt.Sprintf("bootstrap[%d]", i), peeraddr.CheckHost(a))
		}
	}
}

// below reports whether path is dir or lies in it, by their names alone.
func below(path, dir string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && relative != ".." && !strings.HasPrefix(relative, "../")
}

func overlap(a, b string) bool { return below(a, b) || below(b, a) }

// Fault is one thing wrong with the configuration.
type Fault struct {
	Line, Column int    // in the file; 0 when the value did not come from it
	Source       string // what set the value instead: an environment variable or a flag
	Key          string // key path such as "api.http" or "mirrors[1].dir"; may be empty
	Message      string
	Missing      bool // the host lacks what the setting names, or the like: an agent starts without that part
}

func (f Fault) String() string {
	var b strings.Builder
	if f.Line > 0 {
		fmt.Fprintf(&b, "[%d:%d] ", f.Line, f.Column)
	}
	if where := cmp.Or(f.Source, f.Key); where != "" {
		fmt.Fprintf(&b, "%s: ", where)
	}
	fmt.Fprintf(&b, "%.2000s", secret.HideInvitations(f.Message)) // one may have slipped into any setting, and a message may quote a huge one
	return b.String()
}

// Faults are all things wrong with a configuration, in the order of the file.
type Faults []Fault

// maxFaults is how many faults an error lists. Reading stops after one more.
const maxFaults = 20

// TooMany reports whether there are more faults than an error lists. The file may then have been read only in part.
func (fs Faults) TooMany() bool { return len(fs) > maxFaults }

// Errors returns those with which no agent starts.
func (fs Faults) Errors() Faults {
	return slices.DeleteFunc(slices.Clone(fs), func(f Fault) bool { return f.Missing })
}

// Missing returns those that close a part of an agent, and no more. Users and groups can go while nobody changes the
// configuration.
func (fs Faults) Missing() Faults {
	return slices.DeleteFunc(slices.Clone(fs), func(f Fault) bool { return !f.Missing })
}

const hintExample = "/usr/share/doc/syncagent/syncagent.yaml shows every key and its default"

// Err returns the faults as one error, one a line; nil if there are none.
func (fs Faults) Err(file string) error {
	if file == "" {
		return fs.withHint("configuration", hintExample)
	}
	return fs.withHint(file, "syncagent config check --config "+shell.Quote(file)+" tests it; "+hintExample)
}

func (fs Faults) withHint(file, hint string) error {
	if len(fs) == 0 {
		return nil
	}
	if len(fs) == 1 {
		return api.Errorf(api.CodeBadConfig, "%s: %s", file, fs[0]).WithHint("%s", hint)
	}
	slices.SortStableFunc(fs, func(a, b Fault) int { return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column)) })
	count := fmt.Sprintf("%d faults", len(fs))
	if fs.TooMany() {
		count = fmt.Sprintf("more than %d faults; correct these first", maxFaults)
	}
	var lines strings.Builder
	for _, f := range fs[:min(len(fs), maxFaults)] {
		fmt.Fprintf(&lines, "\n  %s", f)
	}
	return api.Errorf(api.CodeBadConfig, "%s: %s%s", file, count, &lines).WithHint("%s", hint)
}

// MissingParts lists the parts of an agent that could not start on this host now, because a file or an address is missing or has the
// wrong name. Users, groups and files of triggers are among the faults of Check. What the caller may not read is left
// out: the agent's user may.
func (c *Config) MissingParts() (parts []string) {
	add := func(err error) {
		if err != nil && !errors.Is(err, fs.ErrPermission) {
			parts = append(parts, err.Error())
		}
	}
	for i, a := range c.Listen {
		if resolved, err := peeraddr.ResolveListen(a); err == nil { // Obstacles has the error
			add(missingAddress(fmt.Sprintf("listen[%d]", i), strings.Split(resolved[0], "/")[2])) // Check has seen it: /ip4/ADDRESS/...
		}
	}
	for _, l := range []struct{ key, address string }{{"api.http", c.API.HTTP}, {"api.tls.listen", c.API.TLS.Listen}} {
		host, _, _ := net.SplitHostPort(l.address) // Check has seen it, too
		add(missingAddress(l.key, host))
	}
	if c.API.TLS.Listen != "" {
		_, err := listen.CheckTLS(listen.TLS(c.API.TLS))
		add(err)
	}
	add(listen.CheckToken(c.API.TokenFile))
	for i, m := range c.Mirrors {
		if slices.ContainsFunc(c.Mirrors[:i], func(other MirrorConfig) bool { return other.TriggersDir == m.TriggersDir }) {
			continue // one report is enough
		}
		for _, name := range trigger.LeftOut(m.TriggersDir) {
			add(fmt.Errorf("mirrors[%d].triggers_dir: %s is no trigger for the dot in its name: name it NAME or NAME.json", i, name))
		}
	}
	return parts
}

// missingAddress tries a port of the system's choice on the address. Unspecified ones are there on every host.
func missingAddress(key, host string) error {
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return nil
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return fmt.Errorf("%s: this host does not have the address %s", key, host)
	}
	return l.Close()
}
