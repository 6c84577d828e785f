package writer

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/filemode"
)

// An import takes modes from files, and most of them were not chosen by anyone. It ignores those where they would let more users at a
// value. Where it does widen a stored mode, or ignores a mode that the user may expect, it warns.

// modeFor returns the mode for the put of a value to a path whose mode is old, or 0 if it has none. With nil the path keeps its mode.
func modeFor(v *convert.Value, old uint32) *uint32 {
	mode := uint32(filemode.Of(v.File, 0))
	switch {
	case v.Chosen, v.Mode != nil && v.File != 0: // the latter is an export
		return v.Mode
	case v.Secret && old == 0:
		mode = 0o600
	case v.FromGit && old != 0:
		mode = withExecutable(old, v.File&0o100 != 0)
	case v.File == 0o775:
		mode = uint32(filemode.Of(v.File, uint16(old)))
	case mode == 0o666&^userfile.Umask() && old != 0 && mode&^old != 0: // a strict umask counts, unless the path is stricter
		mode = 0
	}
	if mode == 0 {
		return v.Mode
	}
	return &mode
}

// withExecutable returns a mode that lets its readers run the file, or nobody.
func withExecutable(mode uint32, executable bool) uint32 {
	if mode == 0o775 { // the umask of git, as earlier releases stored it
		mode = 0o755
	}
	switch {
	case !executable:
		return mode &^ 0o111
	case mode&0o111 == 0:
		return mode | mode&0o444>>2
	}
	return mode
}

const becomesPublic = "values from a private file or directory will be public, so mirrors may let every user read them"

// modeWarning returns what the user must know about the put of a file to a path, or nothing. Old and now are its modes before and after.
func modeWarning(v *convert.Value, old, now uint32) string {
	const readWrite = 0o066 // of group and others
	switch {
	case v.Chosen:
		return ""
	case v.Shelter != "" && isPublic(now):
		return becomesPublic
	case v.File == 0: // the input names the mode, or has none
		return ""
	case old != 0 && now&^old&readWrite != 0:
		return "the mode of the file lets more users read or write the value than before"
	case v.File.Perm() == 0o777 && now != 0o777:
		return "the mode 0777 is not imported, since disks without modes give it to every file"
	case v.FromGit && old&0o111 != 0 && now&0o111 == 0:
		return "the mode loses its x bits, since the file is not executable in git"
	}
	return ""
}

// maxNamedPaths is how many paths a warning names.
const maxNamedPaths = 10

// modeWarnings collects the paths of each warning, so that a million files cost one message.
type modeWarnings map[string]namedPaths

type namedPaths struct {
	first []string // up to maxNamedPaths
	count int
}

func (p *namedPaths) add(path string) {
	p.count++
	if p.count <= maxNamedPaths {
		p.first = append(p.first, path)
	}
}

func (p namedPaths) String() string {
	if p.count > maxNamedPaths {
		return fmt.Sprintf("%s and %d more", strings.Join(p.first, ", "), p.count-maxNamedPaths)
	}
	return strings.Join(p.first, ", ")
}

// add notes the put of a value to a path whose mode goes from old to now.
func (w modeWarnings) add(path string, v *convert.Value, old, now uint32) {
	text := modeWarning(v, old, now)
	if text == "" {
		return
	}
	paths := w[text]
	if text == becomesPublic {
		path = fmt.Sprintf("%s (from %s)", path, v.Shelter)
	} else if old != now {
		path = fmt.Sprintf("%s (%04o to %04o)", path, old, now)
	}
	paths.add(path)
	w[text] = paths
}

// addUnchanged notes a file that is not written, if a chmod may have been meant to change who reads or runs it.
func (w modeWarnings) addUnchanged(path string, v *convert.Value, stored uint32) {
	const text = "the stored mode stays, since the file has one that a umask gives to every new file"
	const readOrRun = 0o144
	file := uint32(v.File.Perm())
	usual := file == 0o644 || file == 0o664 || file == 0o775 || file == 0o666&^userfile.Umask()
	if v.Chosen || v.FromGit || !usual || stored == 0 || (file^stored)&readOrRun == 0 {
		return
	}
	paths := w[text]
	paths.add(fmt.Sprintf("%s (%04o, not %04o)", path, stored, file))
	w[text] = paths
}

func (w modeWarnings) print(env *cli.Env) {
	for _, text := range slices.Sorted(maps.Keys(w)) {
		env.Warn("%s: %s", text, w[text])
	}
	if w[becomesPublic].count > 0 {
		env.Hint("`syncagent import --mode 0600` keeps them private")
	} else if len(w) > 0 {
		env.Hint("`syncagent put PATH @FILE --mode MODE` sets the mode of a path")
	}
}
