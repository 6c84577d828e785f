//go:build linux && !client

package services

import (
	"slices"
	"strings"
)

// A fleet has many hosts and few roles. Work on the services of a host is done once for each role.

// Role returns a text that is the same for two hosts only if the file gives them the same services.
func (f *File) Role(h Host) string {
	groups := slices.DeleteFunc(f.Groups(), func(group string) bool { return !slices.Contains(h.Groups, group) })
	role := strings.Join(groups, " ")
	for i := range f.definitions {
		if d := &f.definitions[i]; d.HasSelf() && slices.Contains(groups, d.group) {
			return role + "\n" + h.Alias
		}
	}
	return role
}

// onePerRole returns the first host of each role.
func (f *File) onePerRole(hosts []Host) (first []Host) {
	seen := map[string]bool{}
	for _, h := range hosts {
		role := f.Role(h)
		if !seen[role] {
			first = append(first, h)
		}
		seen[role] = true
	}
	return first
}
