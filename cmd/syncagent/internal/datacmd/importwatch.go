//go:build linux && !client

package datacmd

import (
	"context"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/mirrorcmd"
	"syncagent/cmd/syncagent/internal/writer"
)

// watchImport follows the changes in a directory.
func watchImport(ctx context.Context, env *cli.Env, prefix, dir string, o writer.ImportOptions) error {
	return mirrorcmd.Push(ctx, env, prefix, dir, o.Include, o.Exclude)
}
