package editor

import (
	"io"
	"os"
)

// lineEnds finds out how the lines of a text end.
type lineEnds struct {
	last     byte
	lf, crlf bool // some line ends like this
}

func (e *lineEnds) Write(text []byte) (int, error) {
	for _, b := range text {
		if b == '\n' {
			e.crlf = e.crlf || e.last == '\r'
			e.lf = e.lf || e.last != '\r'
		}
		e.last = b
	}
	return len(text), nil
}

// dropAddedLineEnd removes the end of the last line if the value had none. Vim and nano add it unasked, which changes a password.
func (d *Draft) dropAddedLineEnd() error {
	if d.ends.last == '\n' || d.empty() {
		return nil
	}
	file, err := os.Open(d.File)
	if err != nil {
		return err
	}
	defer file.Close() //nolint:errcheck // read only
	var now lineEnds
	size, err := io.Copy(&now, file)
	switch {
	case err != nil || now.last != '\n':
		return err
	case d.ends.crlf && !now.lf:
		return os.Truncate(d.File, size-2)
	}
	return os.Truncate(d.File, size-1)
}
