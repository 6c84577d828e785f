package importer

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"syncagent/agent/api"
	"syncagent/agent/convert"
	"syncagent/internal/record"
)

// link imports a file of an archive whose content came before under another name. That content is still in memory, or else in the
// store. Nothing is sent for the sake of a link, so the small files of an archive stay in one write.
func (i *Importer) link(ctx context.Context, path string, v *convert.Value) error {
	target := record.Join(i.prefix, v.Link)
	if content, kept := i.kubelet.leftOut.contents[target]; kept {
		return i.linkToUnwritten(ctx, path, v, content)
	}
	lost := fmt.Errorf("a hard link to %q, which was not imported", v.Link)
	if !i.filter.Takes(v.Link) || slices.Contains(i.skipped, target) {
		return i.skip(path, v.Name, lost)
	}
	if content, waits := i.unsent(target); waits {
		v.Content = bytes.NewReader(content)
		return i.put(ctx, path, v)
	}
	if content, changed := i.unwritten.contents[target]; changed {
		return i.linkToUnwritten(ctx, path, v, content)
	}
	if i.plannedLarge[target] {
		i.planLink(path)
		i.plannedLarge[path] = true
		return nil
	}
	_, content, err := i.Agent.Download(ctx, target, "")
	switch {
	case api.CodeOf(err) == api.CodeNotFound && i.DryRun && i.Differ == nil:
		i.planLink(path)
		return nil
	case api.CodeOf(err) == api.CodeNotFound:
		return i.skip(path, v.Name, lost)
	case err != nil:
		return err
	}
	defer content.Close() //nolint:errcheck // read only
	v.Content = content
	return i.put(ctx, path, v)
}

// unsent returns the content of a small file that the import has read and not written yet.
func (i *Importer) unsent(path string) (content []byte, found bool) {
	if v, waits := i.waits[path]; waits {
		return v.content, true
	}
	for _, op := range i.Writer.Collected() {
		if op.GetPut().GetPath() == path {
			return op.GetPut().GetValue(), true
		}
	}
	return nil, false
}

// planLink counts a hard link to a file that a dry run would have written, and whose content it no longer has.
func (i *Importer) planLink(path string) {
	i.census.add(path)
	i.report.Written++
	i.Writer.Announce("put", path)
}
