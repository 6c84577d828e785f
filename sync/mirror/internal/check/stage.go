package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// A check that opens every name in the mirror's directory trips over the staging directory, as promtool does with rules/*. Only an
// overlay hides that name. But some hosts have no overlays, and some checks build files that an overlay would drop. So a change that
// needs none is first checked without one, and again with one if the check has listed the directory and failed.

// stageWatch finds out whether a check may have come across the staging directory.
type stageWatch struct {
	name    string // of the staging directory
	inotify        // without events, only the output of the check can tell
}

func watchStage(view sandbox.Spec) stageWatch {
	if view.Live != "" { // a check that accepts generations accepts one more directory
		return stageWatch{name: view.Next}
	}
	return stageWatch{name: view.Next, inotify: watchDirs(view.Dir, layout.NewSet("."), unix.IN_ACCESS)}
}

// listed reports whether somebody has listed the mirror's directory since the last call.
func (w stageWatch) listed() bool { return w.events()["."] }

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
		return stage.withAdvice(first), nil //nolint:nilerr // the first run has judged the change
	}
	return second, nil
}
