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

// An import takes modes from files, and most of them were not chosen by anyone. It warns where it widens a stored mode, or ignores a
// mode that the user may expect.

// noteMode collects the warnings about the mode of a put. Content is nil if it is large.
func (i *Importer) noteMode(path string, v *convert.Value, c modeChange, content []byte) {
	i.modes.add(path, v, uint32(c.before.Mode), uint32(c.Mode))
	if c.before == (filemode.Before{}) && filemode.Private(c.Mode) {
		i.newlyPrivate.add(path, v, uint32(c.Mode), content)
	}
}

// printModes prints all warnings about modes.
func (i *Importer) printModes() {
	i.modes.print(i.env)
	i.printNewlyPrivate()
}

// modeWarning returns what the user must know about the put of a file to a path, or nothing. Old and now are its modes before and after.
func modeWarning(v *convert.Value, old, now uint32) string {
	const readWrite = 0o066 // of group and others
	switch {
	case v.Chosen:
		return ""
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
	if old != now {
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
	if v.Chosen || v.FromGit || v.Shelter.Closed.Private() || !usual || stored == 0 || (file^stored)&readOrRun == 0 {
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
	if len(w) > 0 {
		env.Hint("`syncagent put PATH @FILE --mode MODE` sets the mode of a path")
	}
}
