package dirwatch

import (
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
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
