package dirwatch

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestExhaustedWatchesNameTheLimit holds that "no space left" of inotify sends nobody to look at a disk.
func TestExhaustedWatchesNameTheLimit(t *testing.T) {
	t.Parallel()
	w := &Watch{o: Options{Log: slog.New(slog.DiscardHandler)}}
	for err, sysctl := range map[error]string{
		syscall.ENOSPC: "fs.inotify.max_user_watches", syscall.EMFILE: "fs.inotify.max_user_instances",
	} {
		w.missed(&fs.PathError{Op: "watch", Path: "/dir", Err: err})
		if why := w.Unwatched(); !strings.Contains(why, sysctl) {
			t.Errorf("%v: %q", err, why)
		}
	}
}

func TestDirectoryFromDuringAnOverflowIsWatched(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := Start(Options{Dir: dir, Publishes: true, Concerns: func(string, bool) bool { return true }, Log: slog.New(slog.DiscardHandler)})
	defer w.Close()
	if why := w.Unwatched(); why != "" {
		t.Skip(why)
	}
	w.inotify.begin()
	w.inotify.end() // without any watch, the next event is lost as in an overflow
	err := os.Mkdir(dir+"/new", 0o700)
	w.overflow()
	lost := w.Take().Lost
	if err := errors.Join(err, os.WriteFile(dir+"/new/a", []byte("1"), 0o600)); err != nil || !lost {
		t.Fatal(err, lost)
	}
	for limit := time.After(time.Minute); !w.Take().Paths["new/a"]; {
		select {
		case <-w.Wake():
		case <-limit:
			t.Fatal("the file in the new directory was not reported")
		}
	}
}
