package writer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/shell"
)

// maxRepaired is how many paths one suggested command names.
const maxRepaired = 200

// repair is what a command must know to give a value its earlier mode.
type repair struct {
	mode  uint32 // that it had; 0: none
	empty bool   // put takes an empty value only as an argument
}

// repairs has any number of paths, by their repair. The zero value is empty.
type repairs struct{ paths map[repair]*Spool }

func (all *repairs) add(r repair, path string) {
	if all.paths == nil {
		all.paths = map[repair]*Spool{}
	}
	if all.paths[r] == nil {
		all.paths[r] = &Spool{}
	}
	all.paths[r].Add(path)
}

// each calls fn for up to so many paths of one repair at a time, until it returns an error.
func (all *repairs) each(size int, fn func(r repair, paths []string) error) error {
	for _, r := range slices.SortedFunc(maps.Keys(all.paths), func(a, b repair) int { return int(a.mode) - int(b.mode) }) {
		if err := all.paths[r].eachChunk(size, func(paths []string) error { return fn(r, paths) }); err != nil {
			return err
		}
	}
	return nil
}

// print prints the commands for all paths as hints.
func (all *repairs) print(env *cli.Env, commands func(r repair, paths []string) []string) {
	err := all.each(maxRepaired, func(r repair, paths []string) error {
		for _, command := range commands(r, paths) {
			env.Hint("`%s`", command)
		}
		return nil
	})
	if err != nil {
		env.Warn("these commands are incomplete: %v", err)
	}
}

func (all *repairs) close() {
	for _, paths := range all.paths {
		paths.Close()
	}
}

// modeText returns a mode as --mode takes it.
func modeText(mode uint32) string {
	if mode == 0 {
		return "default"
	}
	return fmt.Sprintf("%04o", mode)
}

// repairFlags returns the flags of a command that makes a repair, quoted for a shell.
func (w *Writer) repairFlags(r repair) string {
	flags := "--mode " + modeText(r.mode)
	if w.keyFile != "" {
		flags += " --key " + shell.Quote(w.keyFile)
	}
	return flags + agentFlags(w.env)
}

// agentFlags returns the flags that lead another command to the same agent, each after a space and quoted for a shell. That includes
// those from the environment, which may have been set for one command.
func agentFlags(env *cli.Env) string {
	var flags strings.Builder
	add := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&flags, " %s %s", name, shell.Quote(value))
		}
	}
	add("--config", env.ConfigFile)
	add("--socket", env.Socket)
	add("--server", env.Server.Address)
	add("--cert", env.Server.Cert)
	add("--key-file", env.Server.Key)
	add("--ca", env.Server.CA)
	return flags.String()
}

// putsAgain returns a command for each path that writes its stored value again, with the earlier mode.
func (w *Writer) putsAgain(r repair, paths []string) (commands []string) {
	quotedFlags := w.repairFlags(r)
	quotedAgent := agentFlags(w.env)
	for _, path := range paths {
		if r.empty {
			commands = append(commands, fmt.Sprintf("syncagent put %s '' %s", shell.Quote(path), quotedFlags))
		} else {
			commands = append(commands, fmt.Sprintf("syncagent get %s%s | syncagent put %[1]s - %[3]s", shell.Quote(path), quotedAgent, quotedFlags))
		}
	}
	return commands
}

// repairs returns the commands for some paths of an import. Only a directory can be imported again in parts: a stream may be gone, and
// a pattern for one of its values would also select the values below that one.
func (i *Importer) repairs(r repair, paths []string) (commands []string) {
	if i.dir == "" {
		return i.writer.putsAgain(r, paths)
	}
	return []string{i.importAgain(r, i.includeFlags(paths))}
}

// importAgain returns the command that imports the input with a mode. The further flags are quoted already.
func (i *Importer) importAgain(r repair, quotedFlags []string) string {
	words := []string{"syncagent import", shell.Quote(i.source), shell.Quote(i.prefix), i.writer.repairFlags(r)}
	if i.FollowLinks {
		words = append(words, "--follow-links")
	}
	return strings.Join(append(words, quotedFlags...), " ")
}

// includeFlags returns the flags that select exactly these paths.
func (i *Importer) includeFlags(paths []string) (flags []string) {
	for _, path := range paths {
		flags = append(flags, "--include", shell.Quote(filter.Exactly(record.Relative(i.prefix, path), i.prefix, i.source)))
	}
	return flags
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
