package writer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/crdtstore/record"
	"syncagent/internal/filter"
	"syncagent/internal/shell"
)

// A strict umask, or an export to a directory, gives public files a private mode. An import cannot tell that from a deliberate chmod,
// so it stores the mode, and prints the commands that undo it. These name each path, because real secrets may lie beside them.

// maxRepaired is how many paths one suggested command names.
const maxRepaired = 200

// madePrivate collects the values that an import takes from public to private.
type madePrivate struct {
	named namedPaths
	paths map[repair]*Spool
}

// repair is what a command must know to make a value public again.
type repair struct {
	mode  uint32 // that it had; 0: none
	empty bool   // put takes an empty value only as an argument
}

func isPublic(mode uint32) bool { return mode == 0 || mode&0o004 != 0 }

// modeText returns a mode as --mode takes it.
func modeText(mode uint32) string {
	if mode == 0 {
		return "default"
	}
	return fmt.Sprintf("%04o", mode)
}

// noteMode collects the warnings about a put that leaves a path with a mode.
func (i *Importer) noteMode(path string, v *convert.Value, old shown, mode uint32, empty bool) {
	i.modes.add(path, v, old.mode, mode)
	if v.Chosen || old.version == "" || !isPublic(old.mode) || isPublic(mode) {
		return
	}
	i.private.named.add(fmt.Sprintf("%s (%s to %04o)", path, modeText(old.mode), mode))
	r := repair{mode: old.mode, empty: empty}
	if i.private.paths[r] == nil {
		i.private.paths[r] = &Spool{}
	}
	i.private.paths[r].Add(path)
}

// printModes prints all warnings about modes.
func (i *Importer) printModes() {
	i.modes.print(i.env)
	if i.private.named.count == 0 {
		return
	}
	i.env.Warn("public values become private, so applications may no longer be able to read their files: %s", i.private.named)
	switch {
	case i.writer.hold:
		i.env.Hint("if they should stay public, let others read their files; once the rollout has ended, this gives them their earlier modes:")
	case i.DryRun:
		i.env.Hint("if they should stay public, let others read their files; after the import, this gives them their earlier modes:")
	default:
		i.env.Hint("if they should be public, this gives them their earlier modes:")
	}
	for _, r := range slices.SortedFunc(maps.Keys(i.private.paths), func(a, b repair) int { return int(a.mode) - int(b.mode) }) {
		paths := i.private.paths[r]
		err := paths.eachChunk(maxRepaired, func(chunk []string) error {
			for _, command := range i.repairs(r, chunk) {
				i.env.Hint("`%s`", command)
			}
			return nil
		})
		if err != nil {
			i.env.Warn("these commands are incomplete: %v", err)
		}
		paths.Close()
	}
}

// repairs returns the commands for some paths. Only a directory can be imported again in parts: a stream may be gone, and a pattern
// for one of its values would also select the values below that one.
func (i *Importer) repairs(r repair, paths []string) (commands []string) {
	quotedFlags := "--mode " + modeText(r.mode)
	if i.writer.keyFile != "" {
		quotedFlags += " --key " + shell.Quote(i.writer.keyFile)
	}
	if i.dir != "" {
		words := []string{"syncagent import", shell.Quote(i.dir), shell.Quote(i.prefix), quotedFlags}
		if i.FollowLinks {
			words = append(words, "--follow-links")
		}
		for _, path := range paths {
			words = append(words, "--include", shell.Quote(filter.Exactly(record.Relative(i.prefix, path), i.prefix, i.dir)))
		}
		return []string{strings.Join(words, " ")}
	}
	for _, path := range paths {
		if r.empty {
			commands = append(commands, fmt.Sprintf("syncagent put %s '' %s", shell.Quote(path), quotedFlags))
		} else {
			commands = append(commands, fmt.Sprintf("syncagent get %s | syncagent put %[1]s - %s", shell.Quote(path), quotedFlags))
		}
	}
	return commands
}
