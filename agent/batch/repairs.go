package batch

import (
	"fmt"
	"maps"
	"slices"

	"syncagent/internal/text/shell"
)

// maxRepaired is how many paths one suggested command names.
const maxRepaired = 200

// Repair describes how to give a value the mode that it had before.
type Repair struct {
	Mode  uint32 // that it had; 0: none
	Empty bool   // put takes an empty value only as an argument
}

// Repairs has any number of paths, by their repair. The zero value is empty.
type Repairs struct{ paths map[Repair]*Spool }

// Add notes a path that needs a repair.
func (all *Repairs) Add(r Repair, path string) {
	if all.paths == nil {
		all.paths = map[Repair]*Spool{}
	}
	if all.paths[r] == nil {
		all.paths[r] = &Spool{}
	}
	all.paths[r].Add(path)
}

// Each calls fn for up to so many paths of one repair at a time, until it returns an error.
func (all *Repairs) Each(size int, fn func(r Repair, paths []string) error) error {
	for _, r := range slices.SortedFunc(maps.Keys(all.paths), func(a, b Repair) int { return int(a.Mode) - int(b.Mode) }) {
		if err := all.paths[r].EachChunk(size, func(paths []string) error { return fn(r, paths) }); err != nil {
			return err
		}
	}
	return nil
}

// Print prints the commands for all paths as hints.
func (all *Repairs) Print(to Reporter, commands func(r Repair, paths []string) []string) {
	err := all.Each(maxRepaired, func(r Repair, paths []string) error {
		for _, command := range commands(r, paths) {
			to.Hint("`%s`", command)
		}
		return nil
	})
	if err != nil {
		to.Warn("these commands are incomplete: %v", err)
	}
}

// Close frees the temporary files.
func (all *Repairs) Close() {
	for _, paths := range all.paths {
		paths.Close()
	}
}

// ModeText returns a mode as --mode takes it.
func ModeText(mode uint32) string {
	if mode == 0 {
		return "default"
	}
	return fmt.Sprintf("%04o", mode)
}

// Flags are those of a running command that a suggested command needs too. Each follows a space, and is quoted for a shell.
type Flags struct {
	Agent string // they lead to the same agent
	Key   string // --key, or nothing
}

// ofRepair returns the flags of a command that makes a repair, quoted for a shell.
func (f Flags) ofRepair(r Repair) string { return "--mode " + ModeText(r.Mode) + f.Key + f.Agent }

// PutsAgain returns a command for each path that writes its stored value again, with the earlier mode.
func (f Flags) PutsAgain(r Repair, paths []string) (commands []string) {
	quotedFlags := f.ofRepair(r)
	quotedAgent := f.Agent
	for _, path := range paths {
		if r.Empty {
			commands = append(commands, fmt.Sprintf("syncagent put %s '' %s", shell.Quote(path), quotedFlags))
		} else {
			commands = append(commands, fmt.Sprintf("syncagent get %s%s | syncagent put %[1]s - %[3]s", shell.Quote(path), quotedAgent, quotedFlags))
		}
	}
	return commands
}
