//go:build linux && !client

package datacmd

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/backup"
	"syncagent/agent/config"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// expectedNamed is how many values are named that have expired, and how many that this host may not read. There may be very many.
const expectedNamed = 20

// reportOmitted names the values that a backup does not give back. It returns an error if one is missing for another reason than
// expiry or rights.
func reportOmitted(env *cli.Env, all []backup.Omission) error {
	faults := int64(0)
	expected := make(map[string]int) // by reason
	var tooMany []string
	for _, o := range all {
		if !o.Expected() {
			faults += max(o.Count, 1)
			warnLeftOut(env, o.Name(), o.Why())
			continue
		}
		expected[o.Why()]++
		switch n := expected[o.Why()]; {
		case n <= expectedNamed:
			env.Note("left out %s: %s", o.Name(), o.Why())
		case n == expectedNamed+1:
			tooMany = append(tooMany, o.Why())
		}
	}
	for _, why := range tooMany {
		env.Note("left out %d more, each because %s", expected[why]-expectedNamed, why)
	}
	if faults == 0 {
		return nil
	}
	return api.Errorf("partly", "%d of the values that the agent showed cannot be restored from this backup", faults).
		WithHint("they are listed above, and all others can; another backup may have them")
}

// omissionJSON is a value that is left out.
type omissionJSON struct {
	Path   string `json:"path,omitempty"`
	Reason string `json:"reason"`
	Older  bool   `json:"shows_older,omitempty"`
	Beside string `json:"written_with,omitempty"`
	Count  int64  `json:"count,omitempty"`
}

func omittedJSON(all []backup.Omission) []omissionJSON {
	out := make([]omissionJSON, len(all))
	for i, o := range all {
		out[i] = omissionJSON{o.Path, string(o.Reason), o.Older, o.Beside, o.Count}
	}
	return out
}

// droppedNamed is how many values a refused restore names, and how many hosts or groups that may read them.
const droppedNamed = 10

// wouldDrop returns the error for a restore that was refused. It names the values, and who could keep them.
func wouldDrop(cfg config.Config, b *backup.Backup, self record.PublicKey) error {
	dropped := slices.DeleteFunc(slices.Clone(b.Omitted()), func(o backup.Omission) bool { return !o.Dropped() })
	var lines []string
	for _, o := range dropped[:min(len(dropped), droppedNamed)] {
		lines = append(lines, o.Name()+": "+o.Why())
	}
	if len(dropped) > droppedNamed {
		lines = append(lines, fmt.Sprintf("and %d more", len(dropped)-droppedNamed))
	}
	hints := append(whoKeeps(cfg, b, self, dropped), "--drop restores without them; `syncagent export --backup` can still read them from the file")
	return api.Errorf("would_lose", "nothing is restored, because this host would drop %s of the backup:\n  %s",
		api.Counted(len(dropped), "value"), strings.Join(lines, "\n  ")).WithHint("%s", strings.Join(hints, "\n"))
}

// whoKeeps returns hints that name the groups and hosts that may read all of the values by the backup's policy.
func whoKeeps(cfg config.Config, b *backup.Backup, self record.PublicKey, dropped []backup.Omission) (hints []string) {
	admins, err := b.Admins()
	if err != nil {
		return nil
	}
	_, texts := b.Policies(admins)
	inForce := acl.Effective(texts)
	if inForce == nil {
		return nil
	}
	network := inForce.File.Network
	readsAll := func(p *acl.Policy, host record.PublicKey) bool {
		return !slices.ContainsFunc(dropped, func(o backup.Omission) bool { return !p.MayReadPath(host, o.Path) })
	}
	compiled := acl.Compile(network, inForce, texts)
	var groups, hosts []string
	for _, g := range inForce.File.Groups {
		if compiled.Member(self) || slices.Contains(groups, g.Name) || len(groups) == droppedNamed {
			continue // --group is only for a host that the restore admits
		}
		joined, err := withMember(inForce, restoredHost(cfg, inForce.File, self), g.Name)
		if err == nil && readsAll(acl.CompileFile(network, joined), self) {
			groups = append(groups, g.Name)
		}
	}
	for _, member := range compiled.Members() {
		if member != self && len(hosts) < droppedNamed && readsAll(compiled, member) {
			hosts = append(hosts, compiled.Alias(member))
		}
	}
	if len(groups) > 0 {
		hints = append(hints, "add this host to a group that may read them: --group "+strings.Join(groups, ", or --group "))
	}
	if len(hosts) > 0 {
		slices.Sort(hosts)
		hints = append(hints, "restore on a host that may read them, or with its identity.key: "+strings.Join(hosts, ", "))
	}
	return hints
}

// withMember returns a policy with one more host in a group.
func withMember(signed *acl.Signed, host acl.Identity, group string) (*acl.File, error) {
	text, err := acl.Admit(signed.Text, host.String(), group)
	if err == nil {
		text, err = policy.AsMember(text, host)
	}
	if err != nil {
		return nil, err
	}
	return acl.Parse(text)
}
