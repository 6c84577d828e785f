package mirrorcmd

import (
	"context"
	"errors"
	"os"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/lease"
	"syncagent/internal/selfpath"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/unary"
)

// nameAgain is how often a mirror or template with {self} asks for the name of its host, unless it is idle.
const nameAgain = time.Second

var errNoName = errors.New("{self} has no name to stand for")

// hostName is what {self} stands for in one mirror or template.
type hostName struct {
	mirrors.Self
	client *client.Client
	used   string // empty: no path has needed it
}

// newHostName returns a hostName that asks the agent when a path first needs it.
func newHostName(ctx context.Context, c *client.Client, f *fileFlags) *hostName {
	n := &hostName{client: c}
	n.StateDir, _ = f.journalDir() // newSetup reports that error
	n.Name = func() (_ string, err error) {
		if n.used == "" {
			n.used, err = askName(ctx, c)
		}
		return n.used, err
	}
	return n
}

// recallFor lets the service with this target start under its last name while the agent is away, if it has values that may expire meanwhile.
func (n *hostName) recallFor(target string) *hostName {
	file, ask := atomicfile.StatePath(n.StateDir, target, ".self"), n.Name
	n.Name = func() (string, error) {
		name, err := ask()
		last, _ := os.ReadFile(file) // then there is no last name
		away := err != nil && api.CodeOf(err) != api.CodeNoPolicy
		if away && selfpath.IsName(string(last)) && lease.AnyIn(n.StateDir) {
			n.used = string(last)
			return n.used, nil
		}
		if err == nil && name != string(last) && safepath.MkdirAll(n.StateDir, 0o700) == nil {
			_ = atomicfile.Write(file, []byte(name), 0o600) // the journal meets the same error
		}
		return name, err
	}
	return n
}

// askName returns the name in the policy. Its errors wrap errNoName.
func askName(ctx context.Context, c *client.Client) (string, error) {
	id, err := unary.Call(ctx, cli.ShortTimeout, c.Agent.ID, &apiv1.IDRequest{})
	if err != nil {
		e := api.ErrorOf(err)
		return "", api.Errorf(e.Code, "%w: %s", errNoName, e.Message).WithHint("%s", e.Hint)
	}
	if !selfpath.IsName(id.GetSelf()) {
		return "", api.Errorf(api.CodeNoPolicy, "%w: the policy does not name this host yet", errNoName).
			WithHint("`syncagent status` shows whether this host has joined")
	}
	return id.GetSelf(), nil
}

// awaitOther reports whether the host gets another name than the used one before ctx ends. Rests is mirrors.Mirror.Rests.
func (n *hostName) awaitOther(ctx context.Context, rests func() <-chan struct{}) bool {
	for delay := nameAgain; pause.For(ctx, delay); {
		rest := rests()
		name, err := askName(ctx, n.client)
		if err == nil && name != n.used {
			return true
		}
		delay = nameAgain
		if err == nil && rest != nil {
			select {
			case <-rest:
				delay = 0
			case <-ctx.Done():
			}
		}
	}
	return false
}

// awaitFirst reports whether a start has failed for lack of a name, and the host has one now. A service may start before its host has joined.
func (n *hostName) awaitFirst(ctx context.Context, env *cli.Env, failure error) bool {
	if !errors.Is(failure, errNoName) {
		return false
	}
	env.Note("waiting: %v", failure)
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	return n.awaitOther(ctx, func() <-chan struct{} { return nil })
}

// supersede stops a mirror when the host gets another name.
func (n *hostName) supersede(ctx context.Context, m *mirrors.Mirror, stop context.CancelCauseFunc) {
	if n.awaitOther(ctx, m.Rests) {
		stop(mirrors.ErrSuperseded)
	}
}

// expand returns a path of a service as its process will have it.
func (n *hostName) expand(path string) string {
	if n.used == "" {
		return path
	}
	return selfpath.Expand(path, n.used)
}

// template puts the name into the settings of a template, and into the store that it reads.
func (n *hostName) template(t *config.TemplateConfig, store *mirrors.Source) error {
	err := n.Template(t)
	store.Prefix = t.Prefix
	return err
}
