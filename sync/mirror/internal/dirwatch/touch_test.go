package dirwatch

import (
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/layout"
)

func TestTouchOfTheRootOrAFileIsReported(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(top string) error{
		"the root is moved":     func(top string) error { return os.Rename(top+"/srv/root", top+"/srv/old") },
		"its parent is moved":   func(top string) error { return os.Rename(top+"/srv", top+"/old") },
		"its mode changes":      func(top string) error { return os.Chmod(top+"/srv/root", 0o750) },
		"its marker is removed": func(top string) error { return os.Remove(top + "/srv/root/" + layout.Marker) },
		"the file is edited":    func(top string) error { return os.WriteFile(top+"/v1/file", []byte("2"), 0o600) },
		"the file is replaced":  func(top string) error { return os.Rename(top+"/v1/next", top+"/v1/file") },
		"a link to it is turned": func(top string) error {
			return errors.Join(os.Symlink("v2", top+"/new"), os.Rename(top+"/new", top+"/current"))
		},
	} {
		top, touched := t.TempDir(), pause.NewSignal()
		err := errors.Join(os.MkdirAll(top+"/srv/root", 0o700), os.Mkdir(top+"/v1", 0o700), os.Symlink("v1", top+"/current"))
		for _, file := range []string{"/v1/file", "/v1/next", "/srv/root/" + layout.Marker} {
			err = errors.Join(err, os.WriteFile(top+file, nil, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		w := Start(Options{Dir: top + "/srv/root", Concerns: func(string, bool) bool { return false }, OnTouch: touched.Notify, Log: slog.New(slog.DiscardHandler)})
		if w.inotify == nil {
			w.Close()
			t.Skip("the kernel has no inotify instance left")
		}
		if !w.WatchRoot() || !w.WatchFiles([]string{top + "/current/file"}) || w.WatchFiles([]string{top + "/missing"}) {
			t.Errorf("%s: want watches of exactly the paths that exist", name)
		}
		if err := change(top); err != nil {
			t.Error(err)
		}
		select {
		case <-touched:
		case <-time.After(time.Minute):
			t.Errorf("%s, and that is not reported", name)
		}
		w.Close()
	}
}
