package filemode

import (
	"io/fs"
	"testing"
)

func TestClosedDirectoriesLimitAMode(t *testing.T) {
	for _, c := range []struct {
		dirs       []fs.FileMode
		mode, want uint16
	}{
		{nil, 0, 0},
		{[]fs.FileMode{0o755, 0o711}, 0, 0},
		{[]fs.FileMode{0o755}, 0o640, 0o640},
		{[]fs.FileMode{0o700}, 0, 0o600},
		{[]fs.FileMode{0o744}, 0, 0o600}, // others see the names, but cannot open the files
		{[]fs.FileMode{0o700, 0o755}, 0o755, 0o700},
		{[]fs.FileMode{0o755, 0o750}, 0, 0o640},
		{[]fs.FileMode{0o750}, 0o600, 0o600},
		{[]fs.FileMode{0o750, 0o705}, 0o444, 0o400},
		{[]fs.FileMode{0o700}, 0o044, 0o400},
	} {
		var closed Closed
		for _, dir := range c.dirs {
			closed = closed.Enter(dir)
		}
		if got := closed.Limit(c.mode); got != c.want {
			t.Errorf("%04o below %v: got %04o, want %04o", c.mode, c.dirs, got, c.want)
		}
	}
}
