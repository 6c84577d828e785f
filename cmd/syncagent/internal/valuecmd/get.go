package valuecmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
	"syncagent/internal/shell"
)

// Get returns the command `syncagent get`.
func Get(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "get PATH",
		SuggestFor:  []string{"cat", "read", "show"},
		Short:       "Print the value of a path",
		Long:        "Print the value of a path exactly as it was written. With -o json, print the entry with its\nmetadata; the value is in value_base64.",
		Annotations: map[string]string{"formats": "raw"},
		RunE:        cli.Run(env, runGet),
	}
}

func runGet(ctx context.Context, env *cli.Env, args []string) error {
	at := args[0]
	if p := strings.TrimRight(at, "/"); p != at && record.CheckPath(p) == nil {
		return cli.Usagef("%s is a prefix, not a path", at).WithHint("`syncagent ls %s` lists the paths below it, `syncagent export %s DIR` copies them", shell.Quote(p), shell.Quote(p))
	}
	if err := record.CheckPath(at); err != nil {
		return err
	}
	r, err := cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: at})
	if api.CodeOf(err) == api.CodeTooLarge {
		return getLarge(ctx, env, at)
	}
	if err != nil {
		e := api.ErrorOf(explainMissing(ctx, env, at, err, "syncagent ls"))
		if e.Code == api.CodeNotFound && e.Hint == "" {
			e.Hint = fmt.Sprintf("`syncagent ls %s` lists what is there", shell.Quote(path.Dir(at)))
		}
		return e
	}
	return printValue(env, r.GetEntry(), bytes.NewReader(r.GetEntry().GetValue()))
}

// getLarge prints a value that is too large for one response, while it is received.
func getLarge(ctx context.Context, env *cli.Env, at string) error {
	ctx, cancel := env.WithStreamTimeout(ctx)
	defer cancel()
	e, content, err := env.Agent().Download(ctx, at, "")
	if err != nil {
		return err
	}
	defer content.Close() //nolint:errcheck // read only
	return printValue(env, e, content)
}

func printValue(env *cli.Env, e *apiv1.Entry, content io.Reader) (err error) {
	if !env.JSON() {
		_, err = io.Copy(env.Stdout, content)
		return err
	}
	e.Value, err = io.ReadAll(content) // never nil: an empty value is a value too
	if err != nil {
		return err
	}
	e.Large = false // the value is complete
	cli.PrintJSON(env.Stdout, api.NewEntryJSON(e))
	return nil
}
