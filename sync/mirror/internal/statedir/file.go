package statedir

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"syncagent/sync/mirror/internal/fsys"
)

// maxFile is how many bytes ReadFile returns at most.
const maxFile = 256 << 20

// ReadFile returns what WriteFile has written.
func (s State) ReadFile(own string) (text []byte, err error) {
	err = s.With(func(dir fsys.Dir) error {
		f, err := dir.Open(s.Name(own), os.O_RDONLY, 0)
		if err != nil {
			return err
		}
		text, err = io.ReadAll(io.LimitReader(f, maxFile))
		return errors.Join(err, f.Close())
	})
	return text, err
}

// WriteFile replaces one of the mirror's own files, atomically and durably.
func (s State) WriteFile(own string, text []byte) error {
	return s.With(func(dir fsys.Dir) error {
		temp := s.Name(own) + ".new"
		f, err := dir.Open(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err != nil {
			return err
		}
		_, err = f.Write(text)
		if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
			return errors.Join(err, dir.Remove(temp))
		}
		return errors.Join(dir.Rename(temp, dir, s.Name(own)), dir.Sync())
	})
}

// RemoveFile removes such a file, if it exists. A power cut may bring it back.
func (s State) RemoveFile(own string) error {
	err := s.With(func(dir fsys.Dir) error { return dir.Remove(s.Name(own)) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
