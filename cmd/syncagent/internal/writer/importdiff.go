package writer

import (
	"context"
	"fmt"
	"io"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/valuediff"
)

// With --diff an import is a dry run that prints each change as a diff.

// diffPut prints what a put would change, and reports whether that is anything.
func (i *Importer) diffPut(ctx context.Context, put *apiv1.PutRequest, v *convert.Value, content io.Reader) (bool, error) {
	return i.Printer(i.env).Put(ctx, valuediff.Put{Path: put.GetPath(), Content: content, Mode: put.Mode, Secret: v.Secret})
}

// diffLarge prints and counts what a value over 256 KiB would change.
func (i *Importer) diffLarge(ctx context.Context, put *apiv1.PutRequest, v *convert.Value, content io.Reader) error {
	differs, err := i.diffPut(ctx, put, v, content)
	if differs {
		i.report.Written++
	} else {
		i.report.Unchanged++
	}
	return err
}

// diffLink leaves out a hard link of an archive. Its content came earlier in the stream, and a dry run has not stored it.
func (i *Importer) diffLink(path string, v *convert.Value) error {
	return i.skip(path, v.Name, fmt.Errorf("--diff cannot compare a hard link to %q; tar --hard-dereference stores its content", v.Link))
}
