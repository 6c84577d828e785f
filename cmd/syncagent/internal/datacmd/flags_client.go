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

func checkExportOfBackup(*cli.Env, exportOptions, string) error { return cli.NeedsLinux("--backup") }

// listBackup returns nothing: the export ends at the check.
func listBackup(*cli.Env, exportOptions, *unlisted) lister { return nil }
