package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"syncagent/agent/api"
)

const fleetHead = `# The configuration of all hosts of one syncagent network. Copy it to /etc/syncagent/syncagent.yaml on each host, and run
# "syncagent services enable". That lets the admin key run commands as root; "systemctl enable --now syncagent" starts only the agent.
# /usr/share/doc/syncagent has the page docs/joining.md, and a syncagent.yaml with all settings.
`

const fleetTail = `
# Add other settings below. The agent has no privileges: for files below /etc, or to reload nginx, see "Deliver files" in docs/joining.md.
# This gives every host the values below /config/app as files, in a directory that the agent may write:
# mirrors:
#   - prefix: /config/app
#     dir: /run/syncagent/app
`

// RenderFleet returns the one file for all hosts of a network. It has only the settings that admit a host, so that operators can append
// any other. Until is the end of the invitation, if there is one.
func (c *Config) RenderFleet(until time.Time) ([]byte, error) {
	var b strings.Builder
	b.WriteString(fleetHead)
	fmt.Fprintf(&b, "\nnetwork: %s\nadmins: [%s]\n", yamlQuote(c.Network), strings.Join(c.Admins, ", "))
	b.WriteString("\n# The hosts to connect to first. A host learns of all others from them.\nbootstrap:\n")
	for _, a := range c.Bootstrap {
		fmt.Fprintf(&b, "  - %s\n", yamlQuote(a))
	}
	if c.Invitation != "" {
		fmt.Fprintf(&b, "\n# SECRET: anyone who has the next line can add a host until %s. Keep this file at mode 0600.\ninvitation: %s\n",
			until.Format(time.DateOnly), c.Invitation)
	}
	fmt.Fprintf(&b, "\n# Says how the network was created. It is not secret, and admits no host.\nnetwork_token: %s\n", c.NetworkToken)
	b.WriteString("\n# The policy that the network starts with. It is signed, so do not edit it: \"syncagent acl apply\" changes the policy.\n")
	text := []byte(b.String() + "first_policy: " + literalBlock(c.FirstPolicy) + fleetTail)
	if !c.readsBack(text) { // white space that a block does not keep
		text = []byte(b.String() + "first_policy: " + strconv.Quote(c.FirstPolicy) + "\n" + fleetTail)
	}
	if len(text) > MaxBytes/2 || !c.readsBack(text) {
		return nil, api.Errorf(api.CodeBadPolicy, "the first policy does not fit into a configuration, which has room for %d bytes of it", MaxBytes/2).
			WithHint("begin with a short policy, and put the rest in force with `syncagent acl apply`")
	}
	return text, nil
}

// literalBlock returns a text as a literal block of YAML.
func literalBlock(text string) string {
	var b strings.Builder
	b.WriteString("|\n")
	for line := range strings.Lines(text) {
		if line != "\n" { // editors remove white space at the end of a line
			b.WriteString("  ")
		}
		b.WriteString(line)
	}
	return b.String()
}

// readsBack reports whether a file has the first policy byte for byte.
func (c *Config) readsBack(text []byte) bool {
	r := newReader()
	r.yaml(text)
	return len(r.faults) == 0 && r.config.FirstPolicy == c.FirstPolicy
}
