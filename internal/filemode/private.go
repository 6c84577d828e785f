package filemode

import (
	"fmt"
	"io/fs"

	"syncagent/internal/text/shell"
)

// KeepsOthersOut reports whether a mode keeps other users from reading a file.
func KeepsOthersOut(mode fs.FileMode) bool { return mode&0o004 == 0 }

// PrivateCause names a private input of each kind that a file is made from. The zero value means that all are public.
type PrivateCause struct {
	Value    string // a path of the store
	File     string // of this host, which a template reads
	Template string // a file of this host, or the path of a stored template
}

// String names the input that is most likely to be a secret.
func (c PrivateCause) String() string {
	switch {
	case c.Value != "":
		return "the value " + c.Value + " is private"
	case c.File != "":
		return "the file " + c.File + ", which the template reads, is private"
	case c.Template != "":
		return "the template " + c.Template + " is private"
	}
	return "one of its inputs was private"
}

// PrivateChange is the loss of other users' permission to read the file of a value.
type PrivateChange struct {
	Path     string // of the file
	From, To fs.FileMode
	Value    string // its path in the store
}

// String returns the note for the operator.
func (c PrivateChange) String() string {
	return fmt.Sprintf("%s changes from mode %04o to %04o, so other users cannot read it: the value %s is private. "+
		"If everyone may read that, put it again with --mode %04o", c.Path, c.From, c.To, c.Value, c.From)
}

// ExposedAlarm returns the alarm about a published file whose value is public, although other users cannot enter its directory.
func ExposedAlarm(file, dir string) string {
	return fmt.Sprintf("every user of other hosts may read some published files, first %s, which only a private directory protects here. "+
		"To make their values private, run `chmod -R o-rwx %[2]s`; if they may be public, run `chmod o+x %[2]s`", file, shell.Quote(dir))
}
