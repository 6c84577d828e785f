package writer

import (
	"context"
	"fmt"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/internal/filemode"
)

// RestoredModes finds the values that a restore leaves with another mode than they had. The agent never widens a mode for a restore,
// because somebody may have made the value private on purpose. The zero value is ready.
type RestoredModes struct {
	restored batch.Repairs
	left     int // the values that WarnOfModes has named
	dryRun   bool
}

// Err returns the error with which a restore ends if it has left such values.
func (m *RestoredModes) Err() error {
	if m.left == 0 {
		return nil
	}
	if m.dryRun {
		return api.Errorf("partly", "the real run will restore the content, but not the mode of %s", api.Counted(m.left, "value"))
	}
	return api.Errorf("partly", "the content is restored, but not the mode of %s", api.Counted(m.left, "value")).
		WithHint("run the commands above, unless the present modes are right")
}

// Add notes an earlier version that is restored.
func (m *RestoredModes) Add(old *apiv1.Entry) {
	m.restored.Add(batch.Repair{Mode: old.GetMode(), Empty: old.GetSize() == 0}, old.GetPath())
}

// WarnOfModes follows the last write of a restore at and below a prefix. It names the paths whose mode has not returned, with the
// commands that set it, and reports whether there are any. A dry run gets no commands: they would expose the present values.
func (w *Writer) WarnOfModes(ctx context.Context, prefix string, m *RestoredModes) (some bool) {
	var named batch.Named
	var left batch.Repairs
	defer left.Close()
	defer m.restored.Close()
	err := m.restored.Each(batch.MaxPaths, func(r batch.Repair, paths []string) error {
		_, err := w.env.Agent().Entries(ctx, &apiv1.ListRequest{Prefix: prefix, Paths: paths}, func(e *apiv1.Entry) error {
			now := e.GetMode()
			wouldReturn := w.DryRun && !filemode.Widens(uint16(now), uint16(r.Mode))
			if now != r.Mode && !wouldReturn {
				named.Add(fmt.Sprintf("%s (%s, was %s)", e.GetPath(), batch.ModeText(now), batch.ModeText(r.Mode)))
				left.Add(r, e.GetPath())
			}
			return nil
		})
		return err
	})
	if err != nil {
		w.env.Warn("cannot tell whether the earlier modes return: %v", err)
	}
	if named.Count == 0 {
		return false
	}
	w.env.Warn("a restore never widens a mode, so these values keep their present one: %s", named)
	m.left, m.dryRun = named.Count, w.DryRun
	if !w.DryRun {
		w.env.Hint("if applications need the earlier modes, this sets them:")
		left.Print(w.env, w.flags().PutsAgain)
	}
	return true
}
