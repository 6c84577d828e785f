package convert

import (
	"cmp"
	"io/fs"
	"path"

	"syncagent/internal/filemode"
)

// takesExportMark reports whether a directory is private, and only its owner may write it. The sticky bit means nothing there, so an export
// sets it to tell an import that the files have the modes of their values.
func takesExportMark(dir fs.FileMode) bool { return dir.Perm()&^0o050 == 0o700 }

// Shelter is how the directories of an input keep other users from a file. Only the top directory and those below it count.
type Shelter struct {
	Closed filemode.Closed // by the subdirectories
	Dir    string          // the nearest subdirectory that other users cannot enter, relative to the top; may be empty
	Top    bool            // other users cannot enter the top directory
	Export bool            // the top directory was made by an export
}

// Private reports whether a directory keeps other users from the file.
func (s Shelter) Private() bool { return s.Top || s.Closed.Private() }

// shelterOf returns the Shelter of a relative name. ModeOf returns the mode of a directory, up to ".".
func shelterOf(name string, modeOf func(dir string) fs.FileMode) (s Shelter) {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		mode := modeOf(dir)
		s.Closed = s.Closed.Enter(mode)
		if s.Closed.Private() {
			s.Dir = cmp.Or(s.Dir, dir)
		}
	}
	top := modeOf(".")
	s.Top = filemode.Closed(0).Enter(top).Private()
	s.Export = top&fs.ModeSticky != 0 && takesExportMark(top)
	return s
}

// FileMode returns the mode of a regular file for Value.File, where 0 would stand for no file at all. Only root can read a file with 0000.
func FileMode(mode fs.FileMode) fs.FileMode {
	if mode.IsRegular() && mode.Perm() == 0 {
		return mode | 0o400
	}
	return mode
}
