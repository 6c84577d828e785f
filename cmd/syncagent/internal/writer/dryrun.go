package writer

import (
	"context"

	"syncagent/agent/api"
	"syncagent/agent/batch"
)

// Plan notes a path that the command would write without --dry-run.
func (w *Writer) Plan(path string) { w.planned.Add(path) }

// CheckRights returns the error of a write to these paths that the policy would deny. It writes nothing.
func (w *Writer) CheckRights(ctx context.Context, paths ...string) error {
	ctx, cancel := w.env.WithShortTimeout(ctx)
	defer cancel()
	return w.agent.CheckWrite(ctx, paths)
}

// warnIfDenied tells a dry run that the real one would fail for lack of rights. It only warns, because a preview with a key that may
// only read is right as it is.
func (w *Writer) warnIfDenied(ctx context.Context) error {
	defer w.planned.Close()
	err := w.planned.EachChunk(batch.MaxPaths, func(paths []string) error { return w.CheckRights(ctx, paths...) })
	if api.CodeOf(err) != api.CodeDenied {
		return err
	}
	denied := api.ErrorOf(err)
	w.env.Warn("without --dry-run this fails: %s", denied.Message)
	if denied.Hint != "" {
		w.env.Hint("%s", denied.Hint)
	}
	return nil
}
