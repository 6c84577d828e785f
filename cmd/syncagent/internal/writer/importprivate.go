package writer

import (
	"fmt"
	"strings"

	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/crdtstore/record"
	"syncagent/internal/filter"
	"syncagent/internal/shell"
)

// A strict umask, or an export to a directory, gives public files a private mode. An import cannot tell that from a deliberate chmod,
// so it stores the mode, and prints the commands that undo it. These name each path, because real secrets may lie beside them.

// madePrivate collects the values that an import takes from public to private.
type madePrivate struct {
	named namedPaths
	paths repairs
}

func isPublic(mode uint32) bool { return mode == 0 || mode&0o004 != 0 }

// isEmpty reports whether the content of a value has no bytes. That of a large one is nil.
func isEmpty(content []byte) bool { return content != nil && len(content) == 0 }

// noteMode collects the warnings about a put that leaves a path with a mode. Content is nil if it is large.
func (i *Importer) noteMode(path string, v *convert.Value, old shown, mode uint32, content []byte) {
	i.modes.add(path, v, old.mode, mode)
	if v.Chosen || !isPublic(old.mode) || isPublic(mode) {
		return
	}
	if old.version == "" {
		i.newlyPrivate.add(path, v, mode, content)
		return
	}
	i.private.named.add(fmt.Sprintf("%s (%s to %04o)", path, modeText(old.mode), mode))
	i.private.paths.add(repair{mode: old.mode, empty: isEmpty(content)}, path)
}

// printModes prints all warnings about modes.
func (i *Importer) printModes() {
	i.modes.print(i.env)
	i.printNewlyPrivate()
	if i.private.named.count == 0 {
		return
	}
	i.env.Warn("public values become private, so applications may no longer be able to read their files: %s", i.private.named)
	effect := "this gives them their earlier modes"
	if i.dir != "" {
		effect = "this imports them again with their earlier modes"
	}
	switch {
	case i.writer.hold:
		i.env.Hint("if they should stay public, let others read their files; once the rollout has succeeded, %s:", effect)
	case i.DryRun:
		i.env.Hint("if they should stay public, let others read their files; after the import, %s:", effect)
	default:
		i.env.Hint("if they should be public, %s:", effect)
	}
	i.private.paths.print(i.env, i.repairs)
	i.private.paths.close()
}

// repairs returns the commands for some paths. Only a directory can be imported again in parts: a stream may be gone, and a pattern
// for one of its values would also select the values below that one.
func (i *Importer) repairs(r repair, paths []string) (commands []string) {
	if i.dir == "" {
		return i.writer.putsAgain(r, paths)
	}
	words := []string{"syncagent import", shell.Quote(i.dir), shell.Quote(i.prefix), i.writer.repairFlags(r)}
	if i.FollowLinks {
		words = append(words, "--follow-links")
	}
	for _, path := range paths {
		words = append(words, "--include", shell.Quote(filter.Exactly(record.Relative(i.prefix, path), i.prefix, i.dir)))
	}
	return []string{strings.Join(words, " ")}
}
