package signing

import (
	"time"

	"syncagent/acl"
	"syncagent/cmd/syncagent/internal/cli"
)

// InvitationTerms returns a permanent invitation with the terms of --until and --hosts.
func InvitationTerms(until string, hosts int, now time.Time) (i acl.Invitation, err error) {
	i = acl.Invitation{Hosts: hosts, Away: acl.MaxAwayDays, Permanent: true}
	if hosts < 1 || hosts > acl.MaxInvited {
		return i, cli.Usagef("--hosts %d: want 1 to %d", hosts, acl.MaxInvited)
	}
	i.Until, err = time.Parse(time.DateOnly, until) // in UTC, as the policy and the list show it
	if err != nil {
		life, err := cli.ParseLifetime("--until", until, now)
		if err != nil {
			return i, cli.Usagef("--until %q: want a date such as 2030-01-01, or a time such as 90d, in the future", until)
		}
		i.Until = now.Add(life)
	}
	i.Until = i.Until.UTC().Truncate(time.Second) // as the text has it
	if !i.Until.After(now) {
		return i, cli.Usagef("--until %s lies in the past", until)
	}
	return i, nil
}
