package agent

import (
	"errors"
	"io/fs"
	"slices"
	"time"

	"syncagent/acl"
	"syncagent/agent/keys"
	"syncagent/internal/record"
)

// A bootstrap host without data cannot tell a new network from one whose members are out of reach. If it founded a second one, its
// writes would later replace the real values. So it needs a sign that somebody is setting up the network now.

// foundingPeriod is how long after `init --fleet` the shared file alone is such a sign.
const foundingPeriod = 7 * 24 * time.Hour

// foundingBar returns why this host must not found its network, with the ways out, or "" if it may.
func (r *running) foundingBar() string {
	const waits = "this host has no data, and waits for a member: start one, or let this host reach one; to found a new, empty network instead, "
	c := r.agent.currentConfig()
	_, noToken := c.TokenText()
	switch {
	case noToken != nil && c.FirstPolicy == "" && r.invitation.Key == nil: // neither init nor join has made it: a program brings its own policy
		return ""
	case c.NetworkToken != "" && c.FirstPolicy == "":
		return waits + "make a new shared file with `syncagent init --fleet`"
	case r.hasAdminKey(c.AdminKeyFile()):
		return ""
	}
	text, _, _ := c.ReadFirstPolicy() // without one there is no date
	if r.store.AgentTime().Sub(acl.Created(text)).Abs() < foundingPeriod {
		return ""
	}
	return waits + "copy the admin key to " + c.AdminKeyFile() + ", or make a new shared file with `syncagent init --fleet`"
}

// hasAdminKey reports whether a file has an admin key of this network. The packaged agent may not read it, and takes it on trust.
func (r *running) hasAdminKey(file string) bool {
	key, err := keys.Load(file)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.Contains(r.store.Admins().Keys(), record.KeyOf(key))
}
