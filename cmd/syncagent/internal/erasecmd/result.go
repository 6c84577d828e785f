package erasecmd

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// The types of -o json.
type (
	resultJSON struct {
		Paths  []pathJSON        `json:"paths"`
		Signed bool              `json:"signed"`
		Hosts  []api.MessageJSON `json:"hosts"`

		Skipped []skippedJSON `json:"skipped"`
		Known   bool          `json:"known"` // false: this host knows no version of the path, so it may be mistyped
	}
	skippedJSON struct {
		Name   string `json:"name"`
		PeerID string `json:"peer_id"`
	}
	pathJSON struct {
		Path         string        `json:"path"`
		Stays        bool          `json:"stays"`
		Versions     []versionJSON `json:"versions"`
		MoreVersions int64         `json:"more_versions,omitempty"`
	}
	versionJSON struct {
		Version string `json:"version"`
		HLC     string `json:"hlc"`
		Author  string `json:"author"`
		Alias   string `json:"alias"`
	}
)

// printResult names the skipped hosts. With -o json it prints all that the command has found and done: people have seen the plan already.
func printResult(env *cli.Env, p *plan, signed bool, a *answers) {
	skipped, names := []skippedJSON{}, []string{}
	for _, h := range a.skipped {
		skipped, names = append(skipped, skippedJSON{h.GetName(), h.GetPeerId()}), append(names, h.GetName())
	}
	if len(names) > 0 {
		env.Warn("ephemeral hosts that have stopped are skipped, and erase only if they return: %s", strings.Join(names, ", "))
	}
	if !env.JSON() {
		return
	}
	result := resultJSON{Signed: signed, Hosts: cli.MessagesJSON(a.hosts), Skipped: skipped, Known: len(p.empty) == 0}
	for _, planned := range p.paths {
		one := pathJSON{Path: planned.GetPath(), Stays: planned.GetStays(), Versions: []versionJSON{}, MoreVersions: planned.GetMoreVersions()}
		for _, v := range planned.GetVersions() {
			one.Versions = append(one.Versions, versionJSON{v.GetVersion(), v.GetHlc(), v.GetAuthor(), v.GetAlias()})
		}
		result.Paths = append(result.Paths, one)
	}
	cli.PrintJSON(env.Stdout, result)
}

// conclude says what an erasure does not reach, and fails unless all hosts have confirmed.
func conclude(env *cli.Env, p *plan, hosts []*apiv1.ErasureHost) error {
	left := unconfirmed(hosts)
	count := fmt.Sprintf("%d of %s", len(hosts)-len(left), api.Counted(len(hosts), "host"))
	if len(left) == 0 {
		env.Note("erased on %s%s", count, p.caveat())
	}
	env.Note("an erasure does not reach backups, exports, free disk blocks, remote readers, removed hosts and services,\n" +
		"  mirrors of users whose entry in local_rules lacks `control`, copies at other paths,\n" +
		"  chunks that the current value shares, or hashes; replace a secret that has leaked")
	if len(left) == 0 {
		return nil
	}
	var lines []string
	for _, h := range left {
		for _, r := range h.GetReasons() {
			lines = append(lines, describe(h, r))
		}
	}
	return &api.Error{
		Code: api.CodeReplicas, Message: "erased on " + count + "; these have not confirmed:" + indented(lines),
		Hint: "the erasure continues; repeat the command to check on it\n" +
			`for each reason, see "A host does not confirm" in ` + cli.ManualDir + "secrets.md",
		Err: cli.HostProgressError(cli.MessagesJSON(hosts)),
	}
}

// caveat returns why the secret may still be there after all hosts have confirmed. Without it, a typo or a forgotten `rm` would end
// with the same line as a success.
func (p *plan) caveat() string {
	switch {
	case len(p.empty) > 0:
		return ", but no version of " + p.path + " was known"
	case slices.ContainsFunc(p.paths, (*apiv1.PlannedErasure).GetStays):
		return ", but current values stay"
	}
	return ""
}

// errNotSigned is the result of a dry run that has found something to erase.
func errNotSigned(hosts []*apiv1.ErasureHost) error {
	return &api.Error{
		Code: api.CodeReplicas, Message: "not erased: a dry run signs nothing", Hint: "repeat the command without --dry-run",
		Err: cli.HostProgressError(cli.MessagesJSON(hosts)),
	}
}

// describe returns one reason of a host as a line.
func describe(h *apiv1.ErasureHost, r *apiv1.ErasureReason) string {
	line := h.GetName() + ": " + r.GetCode()
	if r.GetDetail() != "" {
		line += ": " + r.GetDetail()
	}
	return line
}

func indented(lines []string) string { return "\n  " + strings.Join(lines, "\n  ") }
