package importer

import (
	"context"
	"io"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/convert"
)

// With --diff an import is a dry run that prints each change as a diff.

// Differ shows changes as diffs, without the lines of a value that is secret or has a private mode.
type Differ interface {
	// Put reports whether the put changes anything. With a nil mode, the path keeps its own. A zero time never expires.
	Put(ctx context.Context, path string, content io.Reader, mode *uint32, expires time.Time, secret bool) (bool, error)
	Delete(ctx context.Context, path string, secret bool) error
}

// isHidden reports whether other users cannot read the source of a value, so that a diff must not show it, whatever mode it gets.
func isHidden(v *convert.Value) bool { return v.Shelter.Private() || v.FromPrivate != 0 || v.Hidden }

// diffPut prints what a put would change, and reports whether that is anything.
func (i *Importer) diffPut(ctx context.Context, put *apiv1.PutRequest, v *convert.Value, content io.Reader) (bool, error) {
	if i.stream {
		content = i.unwritten.keeping(put.GetPath(), content)
	}
	return i.Differ.Put(ctx, put.GetPath(), content, modeOf(put), v.Expires, v.Secret || isHidden(v))
}
