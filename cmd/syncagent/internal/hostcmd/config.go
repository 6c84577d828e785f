//go:build linux && !client

package hostcmd

import "github.com/spf13/cobra"

// Config returns the command `syncagent config`.
func Config() *cobra.Command {
	return &cobra.Command{
		Use:   "config",
		Short: "Check or show the configuration, or print its schema",
	}
}
