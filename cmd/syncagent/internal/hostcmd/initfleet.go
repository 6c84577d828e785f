//go:build linux && !client

package hostcmd

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/text/shell"
)

// fleetFlags have a meaning only with --fleet.
var fleetFlags = []string{"peer", "until", "hosts", "group", "policy", "no-invitation"}

type fleetOptions struct {
	dir          string
	peers        []string
	until, group string
	hosts        int
	policy       string
	noInvitation bool
}

func (o *fleetOptions) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&o.dir, "fleet", "", "write the admin key and one configuration for all hosts into `DIR`; this machine does not join")
	f.StringSliceVar(&o.peers, "peer", nil, "with --fleet: `ADDR` of a host that the others connect to first: host, host:port or a multiaddress")
	f.StringVar(&o.until, "until", "365d", "with --fleet: the invitation expires at `T`, a date or a duration")
	f.IntVar(&o.hosts, "hosts", 1000, "with --fleet: the invitation admits at most `N` hosts")
	f.StringVar(&o.group, "group", "@hosts", "with --fleet: `@NAME` of the group that the invitation admits hosts to")
	f.StringVar(&o.policy, "policy", "", "with --fleet: sign `FILE` as the first policy (default: every host reads and writes everything)")
	f.BoolVar(&o.noInvitation, "no-invitation", false, "with --fleet: write no secret; --policy names the keys of all hosts")
}

// fleetPlan is a network that is about to be made. All of it was checked, and nothing is signed yet.
type fleetPlan struct {
	bootstrap  []string
	text       []byte             // of the first policy, with the invitation
	invitation acl.Invitation     // zero with --no-invitation
	secret     ed25519.PrivateKey // of the invitation; nil with --no-invitation
}

func initFleet(env *cli.Env, o initOptions) error {
	if o.fleet.dir == "" {
		return cli.Usagef("--fleet needs a directory")
	}
	if o.services {
		return cli.Usagef("--services and --fleet exclude each other").WithHint("run `syncagent services enable` on each host instead of starting its agent")
	}
	env.IgnoredExcept("with --fleet this machine becomes no member; add settings for all hosts to the file", append([]string{"fleet", "admin"}, fleetFlags...)...)
	cfg := config.Config{File: filepath.Join(o.fleet.dir, "syncagent.yaml")}
	if _, err := os.Lstat(cfg.File); !errors.Is(err, fs.ErrNotExist) {
		return fleetExists(env, cfg.File)
	}
	pinned, err := o.otherAdmins(&cfg)
	if err != nil {
		return err
	}
	plan, err := o.fleet.plan(env, time.Now())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.fleet.dir, 0o700); err != nil {
		return cli.CreateFailure("directory", o.fleet.dir, err)
	}
	admin, err := loadOrCreateKey(cfg.AdminKeyFile())
	if err != nil {
		return err
	}
	first, err := plan.sign(&cfg, newGenesis(admin, pinned), admin)
	if err != nil {
		return err
	}
	text, err := cfg.RenderFleet(plan.invitation.Until)
	if err != nil {
		return err
	}
	if err := atomicfile.Create(cfg.File, text, cfg.FileMode()); err != nil {
		return cli.CreateFailure("configuration", cfg.File, err)
	}
	plan.report(env, &cfg, first.File)
	return nil
}

// fleetExists ends a repeated init. Another network in the same place would cut off all hosts that have the file.
func fleetExists(env *cli.Env, file string) error {
	cfg, err := config.Load(file, nil)
	if err != nil {
		return err
	}
	if cfg.NetworkToken == "" {
		return api.Errorf("exists", "%s exists, and is not the file of a fleet", file).WithHint("choose another directory")
	}
	env.Ignored("the network exists; edit the file, or choose another directory", append([]string{"admin"}, fleetFlags...)...)
	env.Note("%s is the file of network %s already: nothing changed", file, cfg.Network)
	env.Show(map[string]any{"file": file, "network": cfg.Network, "bootstrap": cfg.Bootstrap}, func() {})
	return nil
}

// plan checks the options, and makes the text of the policy.
func (o *fleetOptions) plan(env *cli.Env, now time.Time) (p fleetPlan, err error) {
	p.bootstrap, err = fleetPeers(o.peers)
	if err != nil {
		return p, err
	}
	var file *acl.File
	p.text, file, err = o.readPolicy(env)
	if err != nil {
		return p, err
	}
	if o.noInvitation {
		if len(acl.CompileFile(file.Network, file).Members()) == 0 {
			return p, cli.Usagef("without an invitation, the first policy must name hosts that may replicate").
				WithHint("give --policy a file with the lines of `syncagent id new NAME`, and a rule such as `* peer`")
		}
		return p, nil
	}
	if !file.HasGroup(o.group) || !file.Replicates(o.group) {
		return p, cli.Usagef("the first policy has no group %s that may replicate", o.group).
			WithHint("give --policy a file with the lines `group %s` and `%s peer`, or choose another --group", o.group, o.group)
	}
	p.invitation, err = signing.InvitationTerms(o.until, o.hosts, now)
	if err != nil {
		return p, err
	}
	_, p.secret, err = ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return p, err
	}
	p.invitation.Name, p.invitation.Key, p.invitation.Group = file.InvitationName(o.group), record.KeyOf(p.secret), o.group
	p.text, err = acl.Invite(p.text, p.invitation)
	return p, err
}

// fleetPeers returns the addresses of --peer, with the default port where they have none.
func fleetPeers(given []string) (peers []string, err error) {
	for _, a := range signing.TrimPeers(given) {
		if _, err := signing.CheckPeers([]string{a}); err != nil {
			return nil, err
		}
		if !slices.Contains(peers, a) {
			peers = append(peers, a)
		}
	}
	switch {
	case len(peers) == 0:
		return nil, cli.Usagef("--fleet needs --peer").WithHint("name two or three hosts that all others can reach: --peer web1 --peer web2")
	case len(peers) > acl.MaxBootstrap:
		return nil, cli.Usagef("--peer has %d addresses, the limit is %d", len(peers), acl.MaxBootstrap).
			WithHint("two or three are enough: hosts learn of the others from them")
	}
	return peers, nil
}

// readPolicy returns the text of --policy, or the default one.
func (o *fleetOptions) readPolicy(env *cli.Env) (text []byte, file *acl.File, err error) {
	text = []byte(acl.FleetPolicy)
	if o.policy != "" {
		text, err = signing.ReadPolicy(env, o.policy)
		if err != nil {
			return nil, nil, err
		}
	}
	file, err = policy.Check(o.policy, text)
	if err == nil && file.Network != (record.NetworkID{}) {
		err = cli.Usagef("%s is the policy of network %s", o.policy, file.Network).WithHint("init makes a new network: remove the network line")
	}
	// Line ends of another system would not survive in the YAML file, and the signature covers them.
	return []byte(strings.ReplaceAll(string(text), "\r\n", "\n")), file, err
}

// sign fills in the settings of the network, and returns its first policy.
func (p *fleetPlan) sign(cfg *config.Config, g record.Genesis, key ed25519.PrivateKey) (*acl.Signed, error) {
	signed := acl.Sign(acl.SetHeader(acl.SetCreated(p.text, time.Now()), g.ID(), 1), g.ID(), key)
	life := signing.DefaultTokenLife
	if p.secret != nil {
		life = time.Until(p.invitation.Until)
	}
	first, token, err := found(cfg, g, key, signed, p.bootstrap, life)
	if err != nil {
		return nil, err
	}
	cfg.Bootstrap, cfg.NetworkToken, cfg.FirstPolicy = p.bootstrap, token.Text, string(signed)
	if p.secret != nil {
		cfg.Invitation = acl.InvitationText(token.Text, p.secret)
	}
	return first, nil
}

// report says what was written, who must not get it, and what to do next.
func (p *fleetPlan) report(env *cli.Env, cfg *config.Config, policy *acl.File) {
	for _, w := range policy.Warnings {
		env.Warn("first policy: %s", w)
	}
	env.Note("wrote %s for all hosts of network %s", cfg.File, cfg.Network)
	env.Note("%s controls the network: keep it in a safe place, and off the hosts once they are set up", cfg.AdminKeyFile())
	result := map[string]any{"file": cfg.File, "network": cfg.Network, "bootstrap": cfg.Bootstrap}
	files := shell.Quote(cfg.File) + ", and the key of the host as identity.key,"
	if i := p.invitation; p.secret != nil {
		env.Note("%s is a secret: until %s, anyone who has it can add a host that %s", cfg.File, i.Until.Format(time.DateOnly), rightsOf(policy, i.Group))
		result["name"], result["group"], result["until"] = i.Name, i.Group, i.Until.Format(time.RFC3339)
		files = shell.Quote(cfg.File)
	}
	env.Note("next: copy %s to /etc/syncagent on each host, and run `syncagent services enable` there", files)
	env.Note("that lets the admin key run commands as root; to start only the agent, run `systemctl enable --now syncagent` instead")
	env.Note("start the first bootstrap host within a week; later it founds the network only if it has the admin key")
	env.Show(result, func() {})
}

// rightsOf says what a host of a group can read and write.
func rightsOf(policy *acl.File, group string) string {
	places := func(op acl.Op) string {
		var paths []string
		for _, r := range policy.Rules {
			if r.Op&op != 0 && (r.Subject == group || r.Subject == "*") {
				paths = append(paths, r.Path)
			}
		}
		switch {
		case len(paths) == 0:
			return "nothing"
		case slices.Contains(paths, "/"):
			return "every value"
		}
		slices.Sort(paths)
		return strings.Join(slices.Compact(paths), ", ")
	}
	return fmt.Sprintf("can read %s and write %s", places(acl.Read), places(acl.Write))
}
