package mirrorset

import (
	"context"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// A confirmation reaches other hosts as markers in the store, each of which names one delete or put. A hold without such a version
// cannot be passed on. The request for all hosts then fails before it changes anything, because the other hosts would keep their holds.

// confirmedPerWrite keeps a write of long paths, with two markers for each, below the size of a block.
const confirmedPerWrite = 250

// notForAll returns the refusal of a confirmation for all hosts. What continues the sentence "mirror NAME".
func notForAll(title, what string) error {
	return api.Errorf(api.CodePrecondition, "mirror %s %s; that cannot be confirmed for all hosts, so nothing was done", title, what).
		WithHint("run the command without --all-hosts on each affected host; syncagent hosts shows their alarms")
}

// localHold describes, for notForAll, a hold of a kind that never has markers; empty if there is none.
func localHold(h state.Holds, removesText bool) string {
	switch {
	case removesText:
		return "holds the removal of a template's file"
	case h.Has(apiv1.MirrorHold_KIND_TEMPLATE):
		return "has a template that is empty or lacks values"
	case h.Has(apiv1.MirrorHold_KIND_EXPIRED):
		return "keeps expired values"
	case h.Has(apiv1.MirrorHold_KIND_NO_ROOM):
		return "has no room for a large file"
	case h.Has(apiv1.MirrorHold_KIND_EDITS):
		return "has files that its check does not let it repair"
	case h.Has(apiv1.MirrorHold_KIND_TOO_OPEN):
		return "has files that are wider than file_mode"
	}
	return ""
}

// markers has the writes that confirm a path for all hosts, by path.
type markers map[string][]crdtstore.Op

// findMarkers returns the markers for held removals and for the paths of a change. It leaves out paths without a version, and removals
// of paths that the store still shows: see dueDeletes.
func findMarkers(store staging.Store, held, change []string) (markers, error) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	found := markers{}
	for i, path := range slices.Concat(held, change) {
		by, visible, err := snap.Shown(path)
		if err != nil {
			return nil, err
		}
		changes := i >= len(held)
		if by.IsZero() || (visible && !changes) {
			continue
		}
		found[path] = []crdtstore.Op{{Path: record.Confirmation(path, by), Delete: true}}
		if changes && !visible {
			found[path] = append(found[path], crdtstore.Op{Path: record.Acceptance(path, by), Delete: true})
		}
	}
	return found, nil
}

// omits describes, for notForAll, a granted removal or change that the markers would not pass on; empty if there is none.
func (m markers) omits(granted state.Holds, held, change []string, due dueDeletes) string {
	if granted.Has(apiv1.MirrorHold_KIND_REMOVALS) && len(held) == 0 { // an ended service lists no paths
		return "holds files that nobody has deleted"
	}
	for _, path := range held {
		if _, follows := due[path]; !follows && m[path] == nil {
			return "holds the removal of " + path + ", which nobody has deleted, as after a revocation or a loss of read permission"
		}
	}
	// One marker is enough: a template's change also lists values that are gone without a delete, and those need none.
	forces := granted.Has(apiv1.MirrorHold_KIND_WAITING, apiv1.MirrorHold_KIND_REFUSED, apiv1.MirrorHold_KIND_STOPPED, apiv1.MirrorHold_KIND_ON_TRIAL)
	if forces && !slices.ContainsFunc(change, func(path string) bool { return m[path] != nil }) {
		return "holds a change that no put or delete has caused, such as an edit of its template"
	}
	for path, ops := range m {
		if slices.ContainsFunc(ops, func(op crdtstore.Op) bool { return record.CheckPath(op.Path) != nil }) {
			return "holds " + path + ", whose name is too long for a confirmation in the store"
		}
	}
	return ""
}

func (m markers) write(ctx context.Context, store staging.Store) error {
	for some := range slices.Chunk(slices.Sorted(maps.Keys(m)), confirmedPerWrite) {
		var ops []crdtstore.Op
		for _, path := range some {
			ops = append(ops, m[path]...)
		}
		if _, err := store.Write(ctx, ops); err != nil {
			return err
		}
	}
	return nil
}
