package importer

import (
	"io/fs"
	"strings"
	"testing"

	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filemode"
)

func TestImportWidensNoModeInSilence(t *testing.T) {
	for _, c := range []struct {
		name      string
		file      fs.FileMode
		git       bool
		old, want uint32
		warning   string
	}{
		{"a key from a disk without modes", 0o777, false, 0o600, 0o600, "0777 is not imported"},
		{"a new file from there", 0o777, false, 0, 0, "0777 is not imported"},
		{"0777 by put", 0o777, false, 0o777, 0o777, ""},
		{"a key written anew", 0o644, false, 0o600, 0o600, ""},
		{"a script by put", 0o644, false, 0o755, 0o755, ""},
		{"chmod +x", 0o755, false, 0o644, 0o755, ""},
		{"chmod +x under the umask 002", 0o775, false, 0o644, 0o755, ""},
		{"a private script under the umask 002", 0o775, false, 0o700, 0o700, ""},
		{"chmod 755 of a key", 0o755, false, 0o600, 0o700, "stored mode stays"},
		{"chmod o+w", 0o646, false, 0o644, 0o646, "more users"},
		{"chmod 600", 0o600, false, 0o644, 0o600, ""},
		{"a new file in git", 0o664, true, 0, 0, ""},
		{"a new script in git", 0o775, true, 0, 0o755, ""},
		{"a script from git by an earlier release", 0o775, true, 0o775, 0o775, ""},
		{"chmod +x of a private file in git", 0o775, true, 0o640, 0o750, ""},
		{"chmod -x in git", 0o664, true, 0o755, 0o644, "loses its x bits"},
		{"a key in git", 0o664, true, 0o600, 0o600, ""},
	} {
		mode, warning := decided(&convert.Value{File: c.file, FromGit: c.git}, c.old, true)
		got := uint32(mode)
		if got != c.want || !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%s: %04o with the warning %q, want %04o and %q", c.name, got, warning, c.want, c.warning)
		}
	}
}

func TestImportWarnsOfAChmodThatChangesNothing(t *testing.T) {
	for _, c := range []struct {
		name   string
		value  convert.Value
		stored uint32
		warns  bool
	}{
		{"chmod 644 of a key", convert.Value{File: 0o644}, 0o600, true},
		{"chmod -x", convert.Value{File: 0o644}, 0o755, true},
		{"no stored mode", convert.Value{File: 0o644}, 0, false},
		{"another umask", convert.Value{File: 0o664}, 0o644, false},
		{"--mode", convert.Value{File: 0o644, Chosen: true, Mode: new(uint32(0o600))}, 0o600, false},
		{"a key in git", convert.Value{File: 0o664, FromGit: true}, 0o600, false},
		{"no file", convert.Value{}, 0o600, false},
	} {
		if _, warning := decided(&c.value, c.stored, false); (warning != "") != c.warns {
			t.Errorf("%s: %q", c.name, warning)
		}
	}
}

// decided returns the mode that an import with --make-private gives a path that has a value, and its warning.
func decided(v *convert.Value, old uint32, written bool) (uint16, string) {
	i := &Importer{}
	c := &batch.ModeChange{Source: i.sourceOf(v), Before: filemode.Before{State: filemode.Present, Mode: uint16(old)}}
	c.Source.MakePrivate = true
	c.Decision = filemode.Decide(c.Source, c.Before)
	return c.Mode, i.modeWarning(v, c, written)
}
