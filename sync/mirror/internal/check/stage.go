package check

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// A check that opens every name in the mirror's directory trips over the staging directory, as promtool does with rules/*. Only an
// overlay hides that name. But some hosts have no overlays, and some checks build files that an overlay would drop. So a change that
// needs none is first checked without one, and again with one if the check has listed the directory and failed.

// stageWatch finds out whether a check may have come across the staging directory.
type stageWatch struct {
	name    string // of the staging directory
	inotify int    // -1: none, so only the output of the check can tell
}

func watchStage(view sandbox.Spec) stageWatch {
	w := stageWatch{name: view.Next, inotify: -1}
	if view.Live != "" { // a check that accepts generations accepts one more directory
		return w
	}
	if fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err == nil {
		w.inotify = fd
		_, _ = unix.InotifyAddWatch(fd, view.Dir, unix.IN_ACCESS) // after an error there are no events
	}
	return w
}

func (w stageWatch) close() {
	if w.inotify >= 0 {
		go func() { _ = unix.Close(w.inotify) }() // the kernel takes milliseconds, for which no change should wait
	}
}

// listed reports whether somebody has listed the mirror's directory since the last call.
func (w stageWatch) listed() bool {
	buffer := make([]byte, 4<<10)
	for w.inotify >= 0 {
		n, err := unix.Read(w.inotify, buffer)
		if err != nil {
			break
		}
		for at := 0; at < n; {
			at += unix.SizeofInotifyEvent
			nameSize := int(binary.NativeEndian.Uint32(buffer[at-4:])) // the last field
			if nameSize == 0 {                                         // the directory itself, and none of its entries
				return true
			}
			at += nameSize
		}
	}
	return false
}

// namedBy reports whether a check has failed with the staging directory in its output, and no file in there.
func (w stageWatch) namedBy(r trigger.Result) bool {
	return r.Exit > 0 && bytes.Count(r.Output, []byte(w.name)) > bytes.Count(r.Output, []byte(w.name+"/"))
}

// mayHaveTripped reports whether the staging directory may be why a check has failed.
func (w stageWatch) mayHaveTripped(r trigger.Result) bool {
	return w.namedBy(r) || r.Exit > 0 && w.listed()
}

// advise adds the remedy to the result of a check that may have tripped.
func (w stageWatch) advise(r trigger.Result) trigger.Result {
	if w.mayHaveTripped(r) {
		return w.withAdvice(r)
	}
	return r
}

func (w stageWatch) withAdvice(r trigger.Result) trigger.Result {
	r.Err = fmt.Errorf("%w; if it trips over the directory %s, set check_in_place (--check-in-place)", r.Err, w.name)
	return r
}

// repeatIfTripped returns the result of a check that has run in a sandbox, or that of a second run without the staging directory.
func (j *Job) repeatIfTripped(ctx context.Context, view sandbox.Spec, stage stageWatch, first trigger.Result) (trigger.Result, error) {
	if !stage.mayHaveTripped(first) {
		return first, nil
	}
	if view.NeedsOverlay() { // that has hidden it, unless the kernel is too old
		if stage.namedBy(first) {
			return stage.withAdvice(first), nil
		}
		return first, nil
	}
	view.Hide = true
	second, err := j.inSandbox(ctx, view, view.StagedOutside())
	if errors.Is(err, errNeedsStaged) {
		return second, err
	}
	if err != nil || second.Exit == sandbox.ExitFailed {
		return stage.withAdvice(first), nil
	}
	return second, nil
}
