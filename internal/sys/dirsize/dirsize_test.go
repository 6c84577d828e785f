package dirsize

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"syncagent/internal/sys/atomicfile"
)

func TestMeterCountsBlocksBehindALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
		file := filepath.Join(dir, "sub", "file")
		data := make([]byte, 1<<20)
		rand.Read(data)
		err := errors.Join(os.Symlink(dir, link), os.Mkdir(filepath.Dir(file), 0o700), atomicfile.Write(file, data, 0o600), os.Truncate(file, 1<<30))
		if err != nil {
			t.Fatal(err)
		}
		var m Meter
		if got := m.Bytes(link); got < 1<<20 || got > 8<<20 {
			t.Errorf("1 MiB in a sparse file: %d bytes", got)
		}
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		if got := m.Bytes(link); got >= 1<<20 {
			t.Errorf("without the file: %d bytes", got)
		}
	})
}
