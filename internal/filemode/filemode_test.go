package filemode

import (
	"io/fs"
	"testing"
)

func TestOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		file fs.FileMode
		old  uint16
		want uint16
	}{
		{0o644, 0, 0},
		{0o664, 0, 0},
		{0o644, 0o600, 0}, // a key that was written anew
		{0o664, 0o640, 0},
		{0o644, 0o755, 0o644}, // no longer executable, and for nobody more
		{0o600, 0, 0o600},
		{0o600, 0o644, 0o600},
		{0o640, 0o600, 0o640}, // somebody chose it
		{0o755, 0o600, 0o755},
		{0o777, 0, 0}, // a disk without modes
		{0o777, 0o600, 0},
		{0o777, 0o777, 0o777},
		{0o775, 0, 0o755}, // an executable under the umask 002
		{0o775, 0o644, 0o755},
		{0o775, 0o755, 0},
		{0o775, 0o700, 0},
	} {
		if got := Of(c.file, c.old); got != c.want {
			t.Errorf("file %04o at a path with %04o: %04o, want %04o", c.file, c.old, got, c.want)
		}
	}
}
