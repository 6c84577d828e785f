//go:build linux && !client

package hostcmd

import (
	"errors"
	"os"
	"strings"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
)

// configuredID reads the identity from the files of an agent that does not run. Why says so.
func configuredID(env *cli.Env, why error) (*apiv1.IDResponse, error) {
	cfg, err := env.LoadConfig(nil)
	if err != nil {
		return nil, errors.Join(why, err)
	}
	key, err := keys.Load(cfg.IdentityFile())
	if err != nil {
		return nil, err
	}
	id := &apiv1.IDResponse{Name: configuredName(cfg, record.KeyOf(key)), PeerId: record.KeyOf(key).String()}
	listen, _ := peeraddr.ResolveListen(cfg.Listen...) // the identity is of use without addresses, too
	for _, a := range listen {
		id.Addrs = append(id.Addrs, strings.TrimSuffix(a, "/")+"/p2p/"+id.GetPeerId())
	}
	return id, nil
}

// configuredName returns the name of a host whose agent does not run. An invited one has its name in the policy.
func configuredName(cfg config.Config, self record.PublicKey) string {
	saved, _ := os.ReadFile(cfg.AliasFile()) // the agent writes it once it has joined
	if words := strings.Fields(string(saved)); len(words) == 3 && words[2] == self.String() && acl.CheckAlias(words[1]) == nil {
		return words[1]
	}
	if cfg.SetsInvitation() || userfile.IsRegular(cfg.InvitationFile()) {
		return acl.GuestAlias(cfg.AgentName(), self)
	}
	return cfg.AgentName()
}
