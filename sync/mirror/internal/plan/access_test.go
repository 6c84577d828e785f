package plan

import (
	"io/fs"
	"testing"
)

func TestFileIsNeverWiderThanItsValueOrFileMode(t *testing.T) {
	for stored := uint16(1); stored <= 0o777; stored++ {
		for _, setting := range []uint16{0, 0o400, 0o440, 0o600, 0o640, 0o644, 0o660} {
			for _, kept := range []fs.FileMode{0, 0o600, 0o666} {
				got := uint16(Kept{Mode: kept}.ModeFor(Desired{SourceMode: stored, Setting: setting}, kept))
				if got&^stored != 0 || (setting != 0 && got&0o666&^setting != 0) {
					t.Fatalf("stored %04o, file_mode %04o, old file %04o: %04o", stored, setting, kept, got)
				}
			}
		}
	}
}

func TestWithin(t *testing.T) {
	for _, c := range []struct{ mode, limit, want fs.FileMode }{
		{0o444, 0o600, 0o400}, {0o755, 0o600, 0o700}, {0o755, 0o640, 0o750}, {0o755, 0o644, 0o755},
		{0o600, 0o644, 0o600}, {0o644, 0o440, 0o440}, {0o666, 0o644, 0o644}, {0o711, 0o600, 0o700},
	} {
		if got := Within(c.mode, c.limit); got != c.want {
			t.Errorf("%04o within %04o: %04o, want %04o", c.mode, c.limit, got, c.want)
		}
	}
}
