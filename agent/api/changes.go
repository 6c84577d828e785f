package api

import (
	"fmt"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/text/printable"
)

// This file words a change for `syncagent log` and the status page.

// ShortID is the number of digits by which people name a change.
const ShortID = 7

// MaxChanges is the highest limit of a ChangesRequest.
const MaxChanges = 1000

// IsChangeID reports whether a text can be the ID of a change, or its beginning.
func IsChangeID(text string) bool {
	return len(text) >= ShortID && len(text) <= 64 && strings.Trim(text, "0123456789abcdef") == ""
}

// ChangeID returns the short form of an ID.
func ChangeID(id string) string { return id[:min(len(id), ShortID)] }

// ChangeAuthor is AuthorOf for a change.
func ChangeAuthor(c *apiv1.LoggedChange) string {
	return AuthorOf(&apiv1.Entry{Author: c.GetAuthor(), Alias: c.GetAlias()})
}

// ChangeParts says what has changed, as in "3 values, services, policy". With names, a single value is named by its path.
func ChangeParts(c *apiv1.LoggedChange, names bool) string {
	var parts []string
	switch {
	case names && len(c.GetPaths()) == 1:
		parts = c.GetPaths()[:1:1]
	case c.GetValues() > 0:
		parts = []string{Counted(int(c.GetValues()), "value")}
	}
	if c.GetServices() {
		parts = append(parts, "services")
	}
	if len(c.GetPolicies()) > 0 {
		parts = append(parts, "policy")
	}
	return strings.Join(parts, ", ")
}

// ChangeResult says how far the hosts are with a change. It is empty if they were not asked.
func ChangeResult(c *apiv1.LoggedChange) string {
	r := c.GetResult()
	switch {
	case r == nil:
		return ""
	case len(r.GetRefusedBy()) > 0:
		return "refused by " + printable.Some(r.GetRefusedBy())
	}
	return fmt.Sprintf("live on %d of %d", r.GetLive(), r.GetHosts())
}
