// Package statefile keeps a value across restarts, as JSON in a file with mode 0600. A crash leaves the old content or the new one.
// Load and Save block on the disk.
//
// The owner of a file decides what a failure means, since each loss costs something else. Unknown fields are ignored, so a release
// can read the files of the next one.
package statefile

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"syncagent/internal/sys/atomicfile"
)

// File is a file that holds a T, and has no other writer. The zero File has no name, and keeps nothing. It is not safe for concurrent
// use.
type File[T any] struct {
	name    string
	sum     [sha256.Size]byte // of the text that was last loaded or saved
	unsaved bool              // the last Save has failed, so the file may have any earlier text
}

// At returns the File with a name. It does not touch the disk.
func At[T any](name string) File[T] { return File[T]{name: name} }

// Name returns the path of the file.
func (f *File[T]) Name() string { return f.name }

// Load reads the file. A missing one gives the zero value. With an error, it returns the part that could be read.
func (f *File[T]) Load() (T, error) {
	var v T
	text, err := os.ReadFile(f.name)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		// An owner that has nothing to keep creates no file.
		text, _ = json.Marshal(new(T)) // Save reports a type that has no JSON
	}
	f.sum = sha256.Sum256(text)
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	}
	return v, err
}

// Save replaces the content of the file, unless that is v already. After an error, the next call writes in any case.
func (f *File[T]) Save(v T) error {
	if f.name == "" {
		return nil
	}
	text, err := json.Marshal(v)
	sum := sha256.Sum256(text)
	if err == nil && (sum != f.sum || f.unsaved) {
		err = atomicfile.Write(f.name, text, 0o600)
	}
	f.sum, f.unsaved = sum, err != nil
	return err
}

// SaveOrLog is Save for an owner that tries again and again. It logs only the first failure in a row, so that a full disk does not
// flood the log. Log is a method of a slog.Logger, such as Warn.
func (f *File[T]) SaveOrLog(v T, log func(message string, args ...any), message string) {
	logged := f.unsaved
	err := f.Save(v)
	if err != nil && !logged {
		log(message, "error", err)
	}
}

// Unsaved reports whether the last Save has failed.
func (f *File[T]) Unsaved() bool { return f.unsaved }
