package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/step"
)

// After the probe has refused a change, it runs on the old files. If they pass, the change is at fault. If they fail too, the application
// is down for another reason, or needs longer than the timeout to come up. A restart helps in neither case, so the retry waits until the
// probe passes. If that retry ends in the same way, the application is too slow, and there is no other.
//
// If the mirror stops before the old files have their result, or other work cannot wait for it, the lookout finds it. After a crash in a
// trial, their first failure is such an end: the source has not been watched yet.

// oldFilesFile has a step.OldFiles for the name of each refusal whose retry depends on one.
const oldFilesFile = ".old-files"

// probeOldFiles runs the probe on the files of a rollback. It returns the refusal with what follows from that, and what its retry depends on.
func (rb *rollback) probeOldFiles(ctx context.Context, paths []string, refusal journal.Refusal, isLastTry bool) (journal.Refusal, step.OldFiles) {
	failure := rb.prober.probe(ctx, paths, (*check.Probe).HoldsAgain).Err
	retriesAnyway := refusal.Retry || rb.stepper.MayRevive()
	isCutShort := ctx.Err() != nil || errors.Is(failure, check.ErrOvertaken)
	switch {
	case failure == nil:
		return refusal, step.OldFilesIgnored
	case isCutShort && !retriesAnyway && !isLastTry:
		rb.lookout.stayedDown(paths, nil)
		refusal.Retry = true
		return refusal, step.OldFilesUnknown
	}
	refusal.Why += "; it did not succeed with the files before it either"
	switch {
	case errors.Is(failure, check.ErrNotLoaded): // as when Options.Trial fails with them
		retriesAnyway = true
	case isCutShort:
		rb.lookout.stayedDown(paths, nil)
	default:
		refusal.Why += fmt.Sprintf("; if the application needs more than %s to come up, raise `timeout`", rb.o.Timeout)
		rb.lookout.stayedDown(paths, failure)
	}
	refusal.Retry = retriesAnyway || !isLastTry
	switch {
	case retriesAnyway:
		refusal.Why += "; it is tried again"
		return refusal, step.OldFilesIgnored
	case isLastTry:
		refusal.Why += whyNoRetry
		return refusal, step.OldFilesIgnored
	}
	refusal.Why += "; it is tried again when the probe passes with the files before it"
	return refusal, step.OldFilesFailed
}

// OldFiles implements step.Lookout.
func (l *lookout) OldFiles(name string) (result step.OldFiles) {
	l.change(func() { result = l.oldFiles[name] })
	return result
}

// SetOldFiles implements step.Lookout.
func (l *lookout) SetOldFiles(name string, result step.OldFiles, ended func(name string) bool) {
	l.change(func() {
		next := maps.Clone(l.oldFiles)
		maps.DeleteFunc(next, func(other string, _ step.OldFiles) bool { return other == name || ended(other) })
		if result != step.OldFilesIgnored {
			next[name] = result
		}
		l.saveOldFiles(next)
	})
}

// judgeOldFiles gives a result to the old files that lack one. It needs the lock.
func (l *lookout) judgeOldFiles(result step.OldFiles) {
	next := maps.Clone(l.oldFiles)
	for name, old := range next {
		if old == step.OldFilesUnknown {
			next[name] = result
		}
	}
	l.saveOldFiles(next)
}

// saveOldFiles needs the lock.
func (l *lookout) saveOldFiles(next map[string]step.OldFiles) {
	if !maps.Equal(next, l.oldFiles) {
		l.oldFiles = next
		remember(l.state, oldFilesFile, next)
	}
}

// hasOldFiles reports whether any refusal has one of some results. It needs the lock.
func (l *lookout) hasOldFiles(results ...step.OldFiles) bool {
	for _, old := range l.oldFiles {
		if slices.Contains(results, old) {
			return true
		}
	}
	return false
}
