//go:build linux && !client

package datacmd

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/backup"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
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
		return fmt.Sprintf("only %s and %s", strings.Join(prefixes[:prefixesNamed], ", "), api.Counted(len(prefixes)-prefixesNamed, "more prefix"))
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

// checkRights returns an error if a new backup leaves out paths that its host may not read, unless --covers accepts that.
func checkRights(last *apiv1.BackupResponse, covers []string, name string) error {
	readable := last.GetReadablePrefixes()
	lost := slices.DeleteFunc(slices.Clone(covers), func(prefix string) bool { return record.AnyCovers(readable, prefix) })
	if last.GetWithheldPaths() == 0 || (len(covers) > 0 && len(lost) == 0) {
		return nil
	}
	problem := "the backup leaves out " + api.Counted(last.GetWithheldPaths(), "path") + " that this host may not read"
	if len(lost) > 0 {
		problem = "the backup does not cover " + cli.Some(lost)
	}
	problem += ": it covers " + coveredBy(readable)
	if name != "-" {
		problem += "; " + name + " was not written"
	}
	hint := "back up on " + fullReader(last.GetFullReaders())
	if len(readable) > 0 && len(covers) == 0 {
		hint += "\nfor a narrow backup, name what it must have:"
		for _, prefix := range readable[:min(len(readable), prefixesNamed)] {
			hint += " --covers " + shell.Quote(prefix)
		}
	}
	return api.Errorf(api.CodeDenied, "%s", problem).WithHint("%s", hint)
}

// warnUncovered warns of all that a backup has never covered.
func warnUncovered(env *cli.Env, b *backup.Backup) {
	c := b.Head.Coverage
	if c == nil {
		return
	}
	if c.Narrow {
		env.Warn("the backup covers %s, and leaves out %s that %s may not read", coveredBy(c.Prefixes), api.Counted(c.Withheld["/"], "path"), b.Head.Name)
		env.Hint("a whole backup comes from %s", fullReader(c.FullReaders))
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

// checkCovered returns an error unless a backup has everything at and below a prefix. With covers, its maker's rights count only there.
func checkCovered(b *backup.Backup, prefix string, covers []string) error {
	c := b.Head.Coverage
	if len(covers) == 0 {
		covers = []string{prefix}
	}
	withheld := slices.IndexFunc(covers, c.Withholds)
	switch {
	case withheld >= 0:
		return api.Errorf("partly", "the backup does not cover %s: %s, which made it, could read %s", covers[withheld], b.Head.Name, coveredBy(c.Prefixes)).
			WithHint("use a backup from %s\n%s", fullReader(c.FullReaders), narrowExport)
	case b.Lacks(prefix):
		return api.Errorf("partly", "the backup does not cover %s: values had not arrived at %s, which made it", prefix, b.Head.Name).
			WithHint("use another backup; --partial exports what this one has")
	}
	return nil
}
