package importer

import (
	"strings"

	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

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
