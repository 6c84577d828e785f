//go:build linux && !client

package datacmd

import (
	"fmt"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/backup"
	"syncagent/cmd/syncagent/internal/cli"
)

// This file has the words for what a backup does not cover.

// prefixesNamed is how many prefixes a message names.
const prefixesNamed = 10

// coveredBy returns the prefixes that the maker of a narrow backup could read.
func coveredBy(prefixes []string) string {
	switch {
	case len(prefixes) == 0:
		return "no prefix"
	case len(prefixes) > prefixesNamed:
		return fmt.Sprintf("only %s and %d more prefixes", strings.Join(prefixes[:prefixesNamed], ", "), len(prefixes)-prefixesNamed)
	}
	return "only " + strings.Join(prefixes, ", ")
}

// fullReader describes the host to make a whole backup on.
func fullReader(names []string) string {
	if len(names) == 0 {
		return "a host with the right to read /, which no host has"
	}
	return "a host that may read everything: " + strings.Join(names, ", ")
}

// warnNarrow warns that a backup was made with narrow rights.
func warnNarrow(env *cli.Env, maker string, prefixes []string, withheld int64, fullReaders []string) {
	env.Warn("the backup covers %s, and leaves out %s that %s may not read", coveredBy(prefixes), api.Counted(withheld, "path"), maker)
	env.Hint("a whole backup comes from %s", fullReader(fullReaders))
}

// warnUncovered warns of all that a backup has never covered.
func warnUncovered(env *cli.Env, b *backup.Backup) {
	c := b.Head.Coverage
	if c == nil {
		return
	}
	if c.Narrow {
		warnNarrow(env, b.Head.Name, c.Prefixes, c.Withheld["/"], c.FullReaders)
	}
	warnLost(env, "the backup", c.Lost)
	if c.Lacking > 0 {
		env.Warn("the backup lacks the newest version of %s, which had not arrived at %s", api.Counted(c.Lacking, "path"), b.Head.Name)
	}
}

// coversJSON returns the prefixes that the maker of a backup could read, or nil if the backup does not say.
func coversJSON(b *backup.Backup) []string {
	switch c := b.Head.Coverage; {
	case c == nil:
		return nil
	case c.Narrow:
		return append([]string{}, c.Prefixes...)
	}
	return []string{"/"}
}

// checkCovered returns an error unless a backup has everything at and below a prefix.
func checkCovered(b *backup.Backup, prefix string) error {
	c := b.Head.Coverage
	switch {
	case c.Withholds(prefix):
		return api.Errorf("partly", "the backup does not cover %s: %s, which made it, could read %s", prefix, b.Head.Name, coveredBy(c.Prefixes)).
			WithHint("use a backup from %s; --partial exports what this one has", fullReader(c.FullReaders))
	case b.Lacks(prefix):
		return api.Errorf("partly", "the backup does not cover %s: values had not arrived at %s, which made it", prefix, b.Head.Name).
			WithHint("use another backup; --partial exports what this one has")
	}
	return nil
}
