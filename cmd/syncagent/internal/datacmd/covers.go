package datacmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// A backup or an export fails if it must leave out paths that the host may not read. With --covers it is narrow on purpose. The flag
// names prefixes, so that the job fails again if the host loses one of them.

func addCoversFlag(cmd *cobra.Command, prefixes *[]string) {
	cmd.Flags().StringArrayVar(prefixes, "covers", nil, "accept unreadable paths, except at and below `PREFIX`; may be repeated")
}

// cleanCovers checks the prefixes of --covers, which must lie at or below the prefix that is copied.
func cleanCovers(within string, prefixes []string) (clean []string, err error) {
	for _, word := range prefixes {
		prefix, err := record.CleanPrefix(word)
		if err != nil {
			return nil, err
		}
		if !record.Covers(within, prefix) {
			return nil, cli.Usagef("--covers %s: want a prefix below %s", prefix, within)
		}
		clean = append(clean, prefix)
	}
	return clean, nil
}
