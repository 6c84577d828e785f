package writer

import (
	"context"
	"io"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/valuediff"
)

// With --diff an import is a dry run that prints each change as a diff.

// isHidden reports whether other users cannot read the source of a value, so that a diff must not show it, whatever mode it gets.
func isHidden(v *convert.Value) bool { return v.Shelter.Private() || v.FromPrivate != 0 || v.Hidden }

// diffPut prints what a put would change, and reports whether that is anything.
func (i *Importer) diffPut(ctx context.Context, put *apiv1.PutRequest, v *convert.Value, content io.Reader) (bool, error) {
	if i.stream {
		content = i.unwritten.keeping(put.GetPath(), content)
	}
	return i.Printer(i.env).Hiding(isHidden(v)).Put(ctx, valuediff.Put{Path: put.GetPath(), Content: content, Mode: modeOf(put), Secret: v.Secret})
}
