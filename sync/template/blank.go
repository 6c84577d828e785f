package template

import (
	"errors"
	"io/fs"
	"os"

	"syncagent/internal/filemode"
)

// A template that starts before its values lists nothing, and so creates a public file. Such a file is blank, and counts as new until it
// gets a value. Otherwise a list of secrets would fail on that host, and work on every host that starts later.

// blankSuffix follows Options.Memory in the name of an empty file that marks the rendered one as blank.
const blankSuffix = "-blank"

// isBlank reports whether the template has created its file from empty lists, and has not put a value into it since.
func (s *Source) isBlank() bool {
	if s.o.Memory == "" {
		return false
	}
	_, err := os.Stat(s.o.Memory + blankSuffix)
	return err == nil
}

// noteBlank sets or removes the mark before the mirror gets a text.
func (s *Source) noteBlank(r *Result) {
	if s.o.Memory == "" || s.o.Mode != 0 {
		return
	}
	_, err := os.Lstat(s.o.Path)
	isNew := errors.Is(err, fs.ErrNotExist)
	closes := filemode.Private(r.Mode) && !filemode.KeepsOthersOut(s.modeOfFile())
	blank := len(r.Used.prefixes) > 0 && !s.showsValue(&r.Used)
	switch {
	case blank && isNew:
		err = os.WriteFile(s.o.Memory+blankSuffix, nil, 0o600)
	case blank, closes: // a check or a wave may keep the private text back, so the next rendering still needs the mark
		return
	default:
		err = os.Remove(s.o.Memory + blankSuffix)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.o.Log.Warn("cannot record whether the file has values", "template", s.o.From, "error", err)
	}
}

// showsValue reports whether a rendering has found a value other than its template.
func (s *Source) showsValue(used *Used) bool {
	for path, version := range used.versions {
		if !version.IsZero() && (!s.o.Stored || path != s.o.From) {
			return true
		}
	}
	return false
}
