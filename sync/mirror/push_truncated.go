package mirror

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// `generate > list` empties the file at once, and may compute for an hour before it writes. Such a file is truncated: it had content,
// and is empty and open for writing. It settles like any open file, but is then held back until it has content or is closed.

const (
	truncatedFile = ".truncated" // has truncations.watched

	whyTruncated = "it was emptied and is still open for writing: it is published when it has content or is closed"
)

// truncations finds the truncated files. A nil one finds none.
type truncations struct {
	site
	settler *settler
	fetcher *fetcher
	saves   bool // false in a preview

	held []plan.Item // by the last plan

	// The kernel does not say whether another user's file is open. Only the watch has seen that, and a new watch knows nothing. So these
	// maps have the modification times of such files by path. Each counts as open until it changes, or the watch reports an event.
	watched map[string]int64 // as of the last plan, less those with an event; nil: not loaded yet
	found   map[string]int64 // by the plan that is being made
	saved   map[string]int64 // in truncatedFile
}

// beginPlan returns the function for plan.Rules.Truncated.
func (t *truncations) beginPlan() func(plan.Item) bool {
	if t == nil {
		return nil
	}
	if t.watched == nil {
		t.saved = recall[int64](t.state, truncatedFile)
		t.watched = maps.Clone(t.saved)
	}
	t.found = map[string]int64{}
	return t.isTruncated
}

func (t *truncations) isTruncated(i plan.Item) bool {
	hadContent := i.Base.Size > 0 || (!i.HasBase && i.HasDesired)
	if i.OnDisk.Kind != plan.Regular || i.OnDisk.Size > 0 || !hadContent {
		return false
	}
	open, byKernel := t.settler.isOpen(i.Path)
	if byKernel {
		return open
	}
	modified, wasOpen := t.watched[i.Path]
	if open || (wasOpen && modified == i.OnDisk.Fingerprint.ModTime) {
		t.found[i.Path] = i.OnDisk.Fingerprint.ModTime
		return true
	}
	return false
}

// endPlan takes the truncated files of a plan. They stay marked, so that every pass looks at them. In a single run they fail.
func (t *truncations) endPlan(ctx context.Context, p *plan.Plan) error {
	if t == nil {
		return nil
	}
	t.watched = t.found
	if t.saves && !maps.Equal(t.found, t.saved) {
		t.saved = maps.Clone(t.found)
		remember(t.state, truncatedFile, t.saved)
	}
	emptyValue, err := t.fetcher.SameContent(ctx, untracked(p.Truncated))
	if err != nil {
		return err
	}
	t.held = nil
	for _, i := range p.Truncated {
		if emptyValue[i.Path] { // it has had no content, and the publisher only adopts it
			p.Push = append(p.Push, i)
			continue
		}
		t.held = append(t.held, i)
		if t.once {
			t.todo.setFailing(i.Path, whyTruncated)
		}
	}
	return nil
}

// touched notes an event at a path, which may be the close of its file.
func (t *truncations) touched(path string) {
	if t != nil {
		delete(t.watched, path)
	}
}

// changed reports whether a file that is held back has changed. The watch ignores writes to a file that has been open for long.
func (t *truncations) changed() bool {
	return t != nil && slices.ContainsFunc(t.held, func(i plan.Item) bool {
		info, err := t.disk.Lstat(filepath.Join(t.o.Dir, i.Path))
		return err == nil && tree.FingerprintOf(info) != i.OnDisk.Fingerprint
	})
}

func (t *truncations) notes() []string {
	if t == nil || len(t.held) == 0 {
		return nil
	}
	paths := plan.Paths(t.held)
	note := fmt.Sprintf("an emptied file that is open for writing is not published until it has content or is closed: %s", nameSome(paths))
	if slices.ContainsFunc(paths, func(path string) bool { return t.watched[path] != 0 }) {
		note += "; if no program has it open any more, touch it"
	}
	return []string{note}
}
