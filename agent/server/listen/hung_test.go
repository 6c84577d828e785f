package listen

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
)

func TestFilesOnAHungMountHoldUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := Config{TLS: TLS{Listen: "127.0.0.1:0", Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key")}, TokenFile: filepath.Join(dir, "token")}
		writeCert(t, "server", 1000*time.Hour, c.TLS.Cert, c.TLS.Key)
		l, raised := testListeners(c)
		if err := l.auth.refresh(); err != nil {
			t.Fatal(err)
		}
		mount := make(chan bool)
		for _, name := range []string{c.TLS.names(), c.TokenFile} {
			_, _ = stall.Read(name, func() (bool, error) { return <-mount, nil }) // an earlier look still waits for the files
		}
		if err := l.auth.refresh(); err != nil || l.auth.current() == nil || !slices.Equal(raised.list(), []string{alarmcode.TLSFiles}) {
			t.Errorf("%v, with the alarms %q", err, raised.list())
		}
		if err := CheckToken(c.TokenFile); !errors.Is(err, stall.ErrHangs) {
			t.Errorf("the token: %v", err)
		}
		close(mount)
		synctest.Wait()
		if err := l.auth.refresh(); err != nil || len(raised) > 0 {
			t.Errorf("the mount answers: %v, with the alarms %q", err, raised.list())
		}
	})
}
