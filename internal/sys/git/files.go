package git

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

const (
	maxFileBytes = 1 << 30 // of a file that is read whole. It is enough for an index of ten million files
	maxNesting   = 10      // of includes, alternates and symbolic refs, as each may form a loop
)

// openRegular is os.Open that does not block on a pipe.
func openRegular(name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = &fs.PathError{Op: "open", Path: name, Err: errNotRegular}
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

var errNotRegular = errors.New("not a regular file")

// readRegular is os.ReadFile that does not block on a pipe.
func readRegular(name string) ([]byte, error) {
	f, err := openRegular(name)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("%s has more than %d bytes", name, maxFileBytes)
	}
	return data, err
}

// readLine returns the text of a file of one line, or "" if it cannot be read.
func readLine(name string) string {
	text, _ := readRegular(name)
	return strings.TrimSpace(string(text))
}

// isAbsent reports whether an error says that no file has the name.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// isMissing reports whether nothing has a name, not even a link.
func isMissing(name string) bool {
	_, err := os.Lstat(name)
	return isAbsent(err)
}

// nearestExisting splits a name into the part that exists, and the rest.
func nearestExisting(name string) (above, absent string) {
	above = filepath.Clean(name)
	for isMissing(above) && above != filepath.Dir(above) {
		above, absent = filepath.Dir(above), filepath.Join(filepath.Base(above), absent)
	}
	return above, absent
}

// from resolves a name that a file in a directory gives.
func from(dir, name string) string {
	if below, found := strings.CutPrefix(name, "~/"); found {
		return filepath.Join(os.Getenv("HOME"), below)
	}
	if filepath.IsAbs(name) {
		return name
	}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil { // the name may begin with ..
		dir = resolved
	}
	return filepath.Join(dir, name)
}
