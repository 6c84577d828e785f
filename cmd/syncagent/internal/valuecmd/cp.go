package valuecmd

import (
	"context"
	"path"
	"strings"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/record"
)

type copyOptions struct {
	writer.Options
	modes            batch.ModeFlags
	recursive, force bool
	move             bool
	split            bool // the command may make several writes
}

// Cp returns the command `syncagent cp`.
func Cp(env *cli.Env) *cobra.Command {
	return copyCommand(env, &copyOptions{split: true}, &cobra.Command{
		Use:        "cp PATH TARGET | cp -r PREFIX TARGET",
		SuggestFor: []string{"copy"},
		Short:      "Copy a value, or all values below a prefix",
		Long: `Copy values within the store, with their modes and expiries. If TARGET ends in a slash, the value
keeps its name below it. With -r, PREFIX/a/b becomes TARGET/a/b.`,
		Example: `  # Keep a copy of one value
  syncagent cp /conf/app.ini /archive/

  # Promote a whole configuration
  syncagent cp -r /conf/staging /conf/production -f --wait all`,
	})
}

// Mv returns the command `syncagent mv`.
func Mv(env *cli.Env) *cobra.Command {
	o := &copyOptions{move: true}
	cmd := copyCommand(env, o, &cobra.Command{
		Use:        "mv PATH TARGET | mv -r PREFIX TARGET",
		SuggestFor: []string{"move", "rename"},
		Short:      "Move a value, or all values below a prefix",
		Long: `Move values within the store, with their modes and expiries. If TARGET ends in a slash, the value
keeps its name below it. With -r, PREFIX/a/b becomes TARGET/a/b.`,
		Example: `  # Move one value
  syncagent mv /certs/www.key /certs/web/

  # Rename a prefix
  syncagent mv -r /conf/staging /conf/test`,
	})
	cmd.Flags().BoolVar(&o.split, "split", false, "if the move is too large for one atomic write, make several")
	return cmd
}

func copyCommand(env *cli.Env, o *copyOptions, cmd *cobra.Command) *cobra.Command {
	cmd.RunE = cli.RunWith(env, runCopy, o)
	cmd.Flags().BoolVarP(&o.recursive, "recursive", "r", false, "include all paths at and below the prefix")
	cmd.Flags().BoolVarP(&o.force, "force", "f", false, "overwrite targets that have a value")
	writer.AddModeFlags(cmd, &o.modes)
	o.AddKeyFlag(cmd)
	o.AddWaitFlags(env, cmd)
	return cmd
}

func runCopy(ctx context.Context, env *cli.Env, args []string, o copyOptions) error {
	from, to, err := o.places(args[0], args[1])
	if err != nil {
		return err
	}
	w, err := writer.New(ctx, env, o.Options)
	if err != nil {
		return err
	}
	t := transfer{copyOptions: o, env: env, writer: w, from: from, to: to}
	t.explains = o.recursive && strings.HasSuffix(args[1], "/")
	if err := t.run(ctx); err != nil {
		return err
	}
	return w.Await(ctx)
}

// places checks the arguments, and returns the paths or prefixes that they mean.
func (o copyOptions) places(source, target string) (from, to string, err error) {
	from, err = record.CleanPrefix(source)
	if err != nil {
		return "", "", err
	}
	to, err = record.CleanPrefix(target)
	switch {
	case err != nil:
		return "", "", err
	case !o.recursive && strings.HasSuffix(source, "/"):
		return "", "", cli.Usagef("%s is a prefix, not a path", source).WithHint("-r takes all paths below it")
	case !o.recursive && strings.HasSuffix(target, "/"):
		to = record.Join(to, path.Base(from))
	}
	if record.Covers(from, to) {
		return "", "", cli.Usagef("cannot copy or move %s onto or into itself", from)
	}
	return from, to, nil
}

// putLike returns a put without a value, with the expiry of an entry.
func putLike(at string, e *apiv1.Entry) *apiv1.PutRequest {
	put := &apiv1.PutRequest{Path: at}
	if e.GetExpires() != nil {
		put.Expiry = &apiv1.PutRequest_Expires{Expires: e.GetExpires()}
	}
	return put
}
