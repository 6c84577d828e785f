package mirror

import (
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/step"
)

// This file lists what a mirror holds back until an operator agrees, and takes that agreement.

// HoldKind is a kind of work that waits for an operator.
type HoldKind int

// The kinds of holds.
const (
	// HoldRemovals are removals that are too many, would leave no file, or that nobody has asked for.
	HoldRemovals HoldKind = iota
	// HoldEdits are local edits that stay because the check refuses their undo.
	HoldEdits
	// HoldTooOpen are files that an earlier release has made wider than Options.FileMode. A confirmation narrows them.
	HoldTooOpen
	// HoldNoRoom are paths that wait for a large value for which the source has no room. After a confirmation the mirror continues
	// without that value. Check and waves still apply to the change.
	HoldNoRoom
)

// Held returns the paths of the source that a hold concerns at this moment, in no order.
func (m *Mirror) Held(h HoldKind) (paths []string) {
	var held layout.Set
	switch h {
	case HoldRemovals:
		held = m.board.heldRemovals()
	case HoldEdits:
		held = m.board.keptEdits()
	case HoldTooOpen:
		held = m.board.widerFiles()
	case HoldNoRoom:
		held = layout.NewSet(m.releases.waitingPaths()...)
	}
	for path := range held {
		paths = append(paths, m.o.absolute(path))
	}
	return paths
}

// Confirm ends a hold for the paths that it concerns at this moment, and for no others. Run does the work soon. Confirm returns the
// number of these paths.
func (m *Mirror) Confirm(h HoldKind) (paths int) {
	switch h {
	case HoldRemovals:
		paths = m.board.confirm()
	case HoldEdits:
		paths = m.board.confirmUndos()
	case HoldTooOpen:
		paths = m.board.confirmClosing()
	case HoldNoRoom:
		var err error
		paths, err = m.releases.confirm(m.state())
		if err != nil {
			m.o.Log.Warn("the confirmation cannot be saved, so it ends with a restart", "dir", m.o.Dir, "error", err)
		}
	}
	if paths > 0 {
		pause.Wake(m.wake)
	}
	return paths
}

// ConfirmChange lets a change that waits or was refused go live, because an operator wants it. The change gets no check, and is not
// rolled back. Nothing happens if the mirror has another change by now.
func (m *Mirror) ConfirmChange(change []Planned) {
	m.gate.Decide(m.byFile(change), step.Turn{Take: true, Confirmed: true})
}
