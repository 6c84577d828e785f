//go:build !linux || client

package datacmd

import (
	"context"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
)

func watchImport(context.Context, *cli.Env, string, string, writer.ImportOptions) error {
	return cli.NeedsLinux("--watch")
}

func listBackup(*cli.Env, exportOptions, string, *unlisted) (lister, error) {
	return nil, cli.NeedsLinux("--backup")
}
