package cli

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/cmd/syncagent/internal/clientfile"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/secret"
	"syncagent/internal/unary"
)

// A command never acts on another network than the one that it names. This file finds out which that is, and Dial has the agent confirm it.

const (
	configVariable = "SYNCAGENT_CONFIG"
	serverVariable = "SYNCAGENT_SERVER"
)

// fleet is what a command has said about the fleet that it means.
type fleet struct {
	network string // empty: any
	namedBy string // the file that has it

	refused chan error // has the first error about an agent of another network, for WhileOnNetwork

	isClient bool             // --config names a client file
	client   *clientfile.File // that file, if it is valid

	// err says why the file of --config cannot be used, or its network is unknown. It stops only the commands that ask an agent. For the
	// configuration of a host, it stops only those that ask another agent than that of the file: loading the file has better errors.
	err error
}

// readFleet looks at the file that --config or its variable names.
func (env *Env) readFleet(cmd *cobra.Command) {
	env.fleet.refused = make(chan error, 1)
	name, byVariable := env.ConfigFile, !env.GivenGlobal("config")
	if byVariable && cmd.Annotations[anyFleetKey] == "" {
		name = os.Getenv(configVariable)
	}
	name = userfile.ExpandHome(name)
	if name == "" || name == os.DevNull || secret.CheckFileName(name) != nil { // checkNoKeys refuses a key
		return
	}
	text, err := readRegular(name)
	namesAgent := env.GivenGlobal("server") || env.GivenGlobal("socket")
	if byVariable && (errors.Is(err, fs.ErrNotExist) || (errors.Is(err, fs.ErrPermission) && namesAgent)) {
		return // the variable is a default for another case, as in the container image
	}
	f := &env.fleet
	f.namedBy = name
	if err == nil {
		f.network, f.isClient, err = clientfile.Peek(text)
	}
	if f.isClient {
		f.client, err = clientfile.Parse(name, text)
	}
	switch {
	case err != nil && f.isClient:
		f.err = api.Errorf(api.CodeBadConfig, "%s: %v", name, err).WithHint(clientfile.Hint)
	case err != nil:
		f.err = api.Errorf(api.CodeBadConfig, "cannot tell which network %s names: %v", name, ioerr.Reason(err)).
			WithHint("correct the file or its name, or leave out --config and %s", configVariable)
	case f.network == "" && !namesAgent && os.Getenv(serverVariable) != "": // the variable may be meant for another fleet
		f.err = api.Errorf(api.CodeBadConfig, "%s has neither network nor servers, so it may not mean the agent of %s", name, serverVariable).
			WithHint("to use that agent, leave out --config and %s\n%s", configVariable, clientfile.Hint)
	}
}

// readRegular leaves a pipe alone, because it can be read only once.
func readRegular(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("it is no regular file")
	}
	return ReadFile("configuration", name, clientfile.MaxBytes)
}

const anyFleetKey = "any fleet" // among the annotations of a command

// ForAnyFleet marks a command that is not about the fleet of SYNCAGENT_CONFIG. Only its command line can name a configuration.
func ForAnyFleet(cmd *cobra.Command) { cmd.Annotations[anyFleetKey] = "true" }

// useClientFile takes the settings of a client file. They outrank the variables, and the command line outranks them.
func (env *Env) useClientFile() {
	f := env.fleet.client
	if f == nil || env.GivenGlobal("socket") {
		return
	}
	env.Socket = ""
	if !env.GivenGlobal("server") {
		env.Server.Address = strings.Join(f.Servers, ",")
	}
	if env.Server.Address == "" { // --server= takes the servers back
		return
	}
	if f.CA != "" && !env.GivenGlobal("ca") {
		env.Server.CA = f.CA
	}
	ownKey := f.KeyFile != "" && !env.GivenGlobal("key-file")
	if ownKey {
		env.Server.Key = f.KeyFile
	}
	// A certificate belongs to the key beside it. In a file without a key, it belongs to the one that the user names.
	ownCert := ownKey || (f.KeyFile == "" && f.Cert != "")
	if ownCert && !env.GivenGlobal("cert") {
		env.Server.Cert = f.Cert
	}
}

// useClientAdminKey sets --admin-key from a client file, unless the command line or the command's own variable does.
func (env *Env) useClientAdminKey(cmd *cobra.Command) error {
	f, flag := env.fleet.client, cmd.Flags().Lookup("admin-key")
	if f == nil || f.AdminKey == "" || flag == nil || flag.Changed || os.Getenv(VariableOf(cmd, flag)) != "" {
		return nil
	}
	env.defaultAdminKey = true
	return setFromText(cmd, flag, AdminKeyVariable, f.AdminKey)
}

// HostConfig returns the configuration of a host that --config or its variable names. It is empty for none, and for a client file.
func (env *Env) HostConfig() string {
	if env.fleet.isClient {
		return ""
	}
	return env.ConfigFile
}

// ClientFile returns the client file that --config or its variable names, or nil if it names none.
func (env *Env) ClientFile() (*clientfile.File, error) {
	if !env.fleet.isClient {
		return nil, nil
	}
	return env.fleet.client, env.fleet.err
}

// CheckNoClientFile is for commands that need the configuration of a host.
func (env *Env) CheckNoClientFile() error {
	if !env.fleet.isClient {
		return nil
	}
	return api.Errorf(api.CodeBadConfig, "%s is a client file, and this command needs the configuration of a host", env.fleet.namedBy).
		WithHint("run it on a host of the network, or name that host's file with --config")
}

// RequireNetwork makes all calls fail unless the agent belongs to the network that a file names. Call it before Agent and Dial.
func (env *Env) RequireNetwork(network, namedBy string) error {
	f := &env.fleet
	if f.network != "" && f.network != network {
		return api.Errorf(api.CodeWrongNetwork, "%s is for network %s, but %s for network %s", namedBy, network, f.namedBy, f.network).
			WithHint("name the fleet of %s with --config", namedBy)
	}
	if f.network == "" {
		f.network, f.namedBy = network, namedBy
	}
	return nil
}

// CheckNetworkOf fails if the configuration of a host has another network than the one that the command names. It is for work that is
// left to the agent of that configuration.
func (env *Env) CheckNetworkOf(file string) error {
	text, _ := readRegular(file) // no agent starts without it
	network, _, _ := clientfile.Peek(text)
	if f := env.fleet; network != "" && f.network != "" && network != f.network {
		return api.Errorf(api.CodeWrongNetwork, "%s is for network %s, but the agent of %s belongs to network %s", f.namedBy, f.network, file, network)
	}
	return nil
}

// networkWait limits CheckNetwork. It lets the client pass one agent that does not answer.
const networkWait = 7 * time.Second

// CheckNetwork fails if the agent belongs to another network than the one that the command names. It is for commands that would
// otherwise make files first. They wait for their agent, so it ignores one that does not answer.
func (env *Env) CheckNetwork(ctx context.Context, agent *client.Client) error {
	if env.fleet.network == "" {
		return nil
	}
	_, err := unary.Call(ctx, networkWait, agent.Agent.ID, &apiv1.IDRequest{})
	if api.CodeOf(err) == api.CodeWrongNetwork {
		return err
	}
	return nil
}

// WhileOnNetwork runs work that retries after every error. It ends that work and fails once an agent turns out to belong to another
// network than the one that the command names.
func (env *Env) WhileOnNetwork(ctx context.Context, work func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		select {
		case err := <-env.fleet.refused:
			stop(err)
		case <-ctx.Done():
		}
	}()
	err := work(ctx)
	if cause := context.Cause(ctx); api.CodeOf(cause) == api.CodeWrongNetwork {
		return cause
	}
	return err
}

// hintWrongNetwork says what has chosen the agent.
func (env *Env) hintWrongNetwork() string {
	var by string
	switch {
	case env.GivenGlobal("server"):
		by = "--server"
	case env.GivenGlobal("socket"):
		by = "--socket"
	case env.fleet.isClient:
		return "correct the servers in " + env.fleet.namedBy
	case env.Server.Address != "":
		by = serverVariable
	case env.Socket != "":
		by = "SYNCAGENT_SOCKET"
	case env.fleet.namedBy == env.ConfigFile:
		return "check api.socket in that file; if its network has changed, restart the agent"
	default:
		return "name a client file of that network with --config; `syncagent config client` makes one"
	}
	return by + " names that agent: leave it out, or name an agent of the other network"
}

// namingFleet is a transport whose errors about another network say which file has named the network.
type namingFleet struct {
	http.RoundTripper
	namedBy, hint string
	refused       chan<- error // gets those errors while it has room
}

// RoundTrip implements http.RoundTripper.
func (t namingFleet) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := t.RoundTripper.RoundTrip(r)
	if e, ok := errors.AsType[*client.NetworkError](err); ok {
		err = api.Errorf(api.CodeWrongNetwork, "%s is for network %s, but the agent at %s belongs to network %s", t.namedBy, e.Want, e.Address, e.Found).
			WithHint("%s", t.hint)
		select {
		case t.refused <- err:
		default:
		}
	}
	return answer, err
}
