//go:build !linux || client

package datacmd

import (
	"syncagent/cmd/syncagent/internal/cli"
)

func listBackup(*cli.Env, exportOptions, string, *unlisted) (lister, func(), error) {
	return nil, nil, cli.NeedsLinux("--backup")
}
