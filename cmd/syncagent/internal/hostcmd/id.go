package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/crdtstore/record"
)

// ID returns the command `syncagent id`.
func ID(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "id",
		SuggestFor: []string{"whoami", "identity"},
		Short:      "Print the identity and addresses of this agent",
		Long:       "Print the identity of this agent and the addresses on which it listens. If the agent does not\nrun, these are the addresses in the configuration. An invited host prints its name in the\npolicy, which {self} stands for.",
		RunE:       cli.Run(env, runID),
	}
}

func runID(ctx context.Context, env *cli.Env, _ []string) error {
	id, err := cli.Ask(ctx, env, env.Agent().Agent.ID, &apiv1.IDRequest{})
	if e := api.ErrorOf(err); e != nil && e.Code == api.CodeUnreachable {
		id, err = configuredID(env, err)
	}
	if err != nil {
		return err
	}
	env.Show(cli.MessageJSON(id), func() {
		fmt.Fprintf(env.Stdout, "%s %s\n", id.GetName(), id.GetPeerId())
		for _, a := range id.GetAddrs() {
			fmt.Fprintf(env.Stdout, "  %s\n", a)
		}
	})
	return nil
}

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
	for _, a := range cfg.Listen {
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
	if userfile.IsRegular(cfg.InvitationFile()) {
		return acl.GuestAlias(cfg.AgentName(), self)
	}
	return cfg.AgentName()
}
