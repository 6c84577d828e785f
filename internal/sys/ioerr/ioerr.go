// Package ioerr finds the cause in errors of files and streams. Nothing here blocks, except the reader that a Reader wraps.
package ioerr

import (
	"errors"
	"io"
	"io/fs"
)

// Reason returns the reason of a file error without operation and name: the caller names the file.
func Reason(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

// Reader records the failure of a source. The error of a copy does not say which of its two sides failed.
type Reader struct {
	From   io.Reader
	Failed error // the last error of From, except io.EOF
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	n, err := r.From.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.Failed = err
	}
	return n, err
}
