package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// inIntactView is inSandbox, but a run counts only if nobody has replaced a covered file during it; see sandbox.Spec.Covered.
// There is only one more run, so that a program which keeps replacing the file cannot block the mirror.
func (j *Job) inIntactView(ctx context.Context, view sandbox.Spec, staged string) (trigger.Result, error) {
	r, first, err := j.inWatchedView(ctx, view, staged)
	if first == "" || errors.Is(err, errSudo) || errors.Is(err, errNoNamespace) {
		return r, err
	}
	hadView := err == nil // a replacement can also make a mount fail
	r, second, err := j.inWatchedView(ctx, view, staged)
	switch {
	case second != "":
		return refuseReplaced(view, second), nil
	case err != nil && hadView: // this host has views, so the change need not be live for its check
		return refuseReplaced(view, first), nil //nolint:nilerr // the retry meets the error again if it lasts
	}
	return r, err
}

func refuseReplaced(view sandbox.Spec, path string) trigger.Result {
	err := fmt.Errorf("%s/%s was replaced while the check ran; stop the program that replaces it", view.Dir, path)
	return trigger.Result{Exit: -1, Err: err}
}

// inWatchedView is inSandbox, and also returns a covered path that was replaced or removed, if there is one.
//
// Inode numbers alone would miss a file that is moved away and back, or replaced twice: ext4 reuses a number at once. Events alone
// would miss a replaced parent directory, and other clients of NFS.
func (j *Job) inWatchedView(ctx context.Context, view sandbox.Spec, staged string) (r trigger.Result, replaced string, err error) {
	covered := view.Covered()
	before, dirs := map[string]fs.FileInfo{}, layout.Set{}
	for _, path := range covered {
		if info, err := os.Lstat(view.Dir + "/" + path); err == nil { // a new file lies in the overlay, out of others' reach
			before[path] = info
			dirs[layout.Parent(path)] = true
		}
	}
	watch := watchDirs(view.Dir, dirs, unix.IN_MOVE|unix.IN_DELETE)
	defer watch.close()

	r, err = j.inSandbox(ctx, view, staged)

	moved := watch.events()
	for _, path := range covered {
		old, existed := before[path]
		if existed && (moved[path] || !isAt(old, view.Dir+"/"+path)) {
			return r, path, err
		}
	}
	return r, "", err
}

// isAt reports whether a path still leads to a file.
func isAt(file fs.FileInfo, path string) bool {
	now, err := os.Lstat(path)
	return err == nil && os.SameFile(file, now)
}
