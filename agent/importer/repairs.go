package importer

import (
	"strings"

	"syncagent/agent/batch"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// repairs returns the commands for some paths of an import. Only a directory can be imported again in parts: a stream may be gone, and
// a pattern for one of its values would also select the values below that one.
func (i *Importer) repairs(r batch.Repair, paths []string) (commands []string) {
	if i.dir == "" {
		return i.Flags.PutsAgain(r, paths)
	}
	return []string{i.importAgain(r, i.includeFlags(paths))}
}

// importAgain returns the command that imports the input with a mode. The further flags are quoted already.
func (i *Importer) importAgain(r batch.Repair, quotedFlags []string) string {
	words := []string{"syncagent import", shell.Quote(i.source), shell.Quote(i.prefix), i.Flags.OfRepair(r)}
	if i.FollowLinks {
		words = append(words, "--follow-links")
	}
	return strings.Join(append(words, quotedFlags...), " ")
}

// includeFlags returns the flags that select exactly these paths.
func (i *Importer) includeFlags(paths []string) (flags []string) {
	for _, path := range paths {
		flags = append(flags, "--include", i.quotedPattern(path))
	}
	return flags
}

// alsoInclude returns the flags that name these paths in addition to what the import selects.
func (i *Importer) alsoInclude(paths []string) string {
	flags := strings.Join(i.includeFlags(paths), " ")
	if len(i.Include) == 0 {
		return "--include '**' " + flags
	}
	return flags
}

// quotedPattern returns the pattern for exactly one path, quoted for a shell.
func (i *Importer) quotedPattern(path string) string {
	return shell.Quote(filter.Exactly(record.Relative(i.prefix, path), i.prefix, i.source))
}

// selectionFlags returns the flags that select what this import selects.
func (i *Importer) selectionFlags() (flags []string) {
	for _, pattern := range i.Include {
		flags = append(flags, "--include", shell.Quote(pattern))
	}
	for _, pattern := range i.Exclude {
		flags = append(flags, "--exclude", shell.Quote(pattern))
	}
	return flags
}
