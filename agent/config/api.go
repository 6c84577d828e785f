package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"syncagent/acl"
	"syncagent/agent/server/access"
	"syncagent/internal/text/usertext"
)

// maxSocketPath is what a unix socket address holds on Linux, without the final zero byte.
const maxSocketPath = 107

// SocketMode is the key of the socket's mode, which is the default while a decimal number stands there.
const SocketMode = "api.socket_mode"

// LocalRuleConfig says what a user of this host may do by the socket, or a name in a certificate over TLS.
// Rules and As exclude each other.
type LocalRuleConfig struct {
	User  string   `yaml:"user"`  // name, number, cn:NAME or spiffe://...; this or Group
	Group string   `yaml:"group"` // name or number
	Rules []string `yaml:"rules"` // "/PATH read", "/PATH write", "/PATH rw" or "control"
	As    string   `yaml:"as"`    // alias in the policy: may what that identity may
}

// Title says which rule it is.
func (c *LocalRuleConfig) Title() string {
	who := "user " + c.User
	if c.User == "" {
		who = "group " + c.Group
	}
	if c.As != "" {
		return who + ": as " + c.As
	}
	return who + ": " + strings.Join(c.Rules, ", ")
}

func (c *Config) checkAPI(k *check) {
	switch {
	case c.API.Socket == "":
		k.add("api.socket", "missing")
	case len(c.API.Socket) > maxSocketPath:
		k.add("api.socket", "%d bytes, the system's limit for a socket's path is %d", len(c.API.Socket), maxSocketPath)
	}
	if c.API.SocketMode == 0 {
		k.add(SocketMode, "missing")
	}
	k.missing(SocketMode, c.API.SocketMode.Fault())
	k.group("api.socket_group", c.API.SocketGroup)
	checkListen(k, "api.http", c.API.HTTP, "127.0.0.1:7425")
	checkListen(k, "api.tls.listen", c.API.TLS.Listen, "0.0.0.0:7426")
	for _, f := range []struct{ key, file string }{{"api.tls.cert", c.API.TLS.Cert}, {"api.tls.key", c.API.TLS.Key}} {
		if c.API.TLS.Listen != "" && f.file == "" {
			k.add(f.key, "missing: api.tls.listen needs it")
		}
	}
}

func checkListen(k *check, key, address, example string) {
	if address == "" {
		return
	}
	_, port, err := net.SplitHostPort(address)
	n, perr := strconv.Atoi(port)
	if err != nil || perr != nil || n < 0 || n > 65535 {
		k.add(key, "want ADDRESS:PORT such as %s, not %q", example, address)
	}
}

func (c *Config) checkLocalRules(k *check) {
	for i := range c.LocalRules {
		r, key := &c.LocalRules[i], fmt.Sprintf("local_rules[%d]", i)
		if (r.User == "") == (r.Group == "") {
			k.add(key, "want either a user or a group")
		}
		if (len(r.Rules) == 0) == (r.As == "") {
			k.add(key, "want either rules, or as with the alias of an identity")
		}
		if access.IsCertificateName(r.User) {
			r.checkCertificate(k, key)
		} else {
			k.user(key+".user", r.User)
		}
		k.group(key+".group", r.Group)
		for j, text := range r.Rules {
			key := fmt.Sprintf("%s.rules[%d]", key, j)
			if err := access.CheckRule(text); err != nil {
				k.add(key, "%v", err)
			}
			path, _, _ := strings.Cut(text, " ")
			k.missing(key, usertext.CheckPath(path))
		}
	}
}

// checkCertificate checks a rule for a name in a certificate. Like an unknown user, its faults grant nothing and do not stop the agent.
func (c *LocalRuleConfig) checkCertificate(k *check, key string) {
	if !acl.IsSubject(c.User) {
		k.missing(key+".user", fmt.Errorf("want cn:NAME or spiffe://DOMAIN/PATH, without spaces or patterns, not %q", c.User))
	}
	if slices.Contains(c.Rules, "control") {
		k.missing(key+".rules", errors.New("a name in a certificate can only read and write: remove control"))
	}
}
