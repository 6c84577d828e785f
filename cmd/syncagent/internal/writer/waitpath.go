package writer

import (
	"context"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

// withPathHints explains a wait that has failed because the hosts have nothing to do with its paths. Asked are the hosts that the
// agent has waited for; nil if it has refused to wait. The error stays as it is if the caller may not see the policy.
func (w *Writer) withPathHints(ctx context.Context, e *api.Error, asked []*apiv1.HostProgress) error {
	if w.scope == "" {
		return e
	}
	policy, err := w.env.Policy(ctx, w.scope)
	if err != nil {
		return e
	}
	if hint := fullNameHint(policy, w.scope); hint != "" {
		return e.WithHint("%s\n%s", hint, e.Hint)
	}
	if asked == nil || len(w.wait.GetHosts()) > 0 {
		return e
	}
	denied := cli.NonReaders(policy, w.scope, asked)
	if len(denied) == 0 {
		return e
	}
	return e.WithHint("%s\nthe policy does not let %s read %s: a mirror there needs a `read` rule, which `syncagent acl edit` adds",
		e.Hint, cli.Some(denied), w.scope)
}

// fullNameHint returns the hint for a path that has the host name of an invited host, where {self} stands for its full name; else "".
func fullNameHint(policy *cli.Policy, path string) string {
	plain := policy.All.PlainNames()
	segments := strings.Split(path, "/")
	for _, host := range policy.Members() {
		name, invited := plain[host.Key]
		i := slices.Index(segments, name)
		if _, isFull := policy.All.KeyOf(name); !invited || i < 0 || isFull {
			continue
		}
		segments[i] = host.Alias
		return "{self} stands for the full name of a host, not for " + name + ": did you mean " + shell.Quote(strings.Join(segments, "/")) + "?"
	}
	return ""
}
