package writer

import (
	"bytes"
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
	if i.stream {
		content = i.unwritten.keeping(put.GetPath(), content)
	}
	return i.Printer(i.env).Hiding(v.Shelter != "").Put(ctx, valuediff.Put{Path: put.GetPath(), Content: content, Mode: modeOf(put), Secret: v.Secret})
}

// maxUnwritten is how many bytes of an archive --diff keeps in memory for the sake of hard links.
const maxUnwritten = 64 << 20

// unwritten has the contents that an import would have written without --diff. A hard link of an archive names an earlier file, and a real import reads
// that back from the store.
type unwritten struct {
	contents map[string]*bytes.Buffer // by path; nil: there was no room for it
	size     int
}

// keeping returns a reader of content that keeps what is read as the content of a path.
func (u *unwritten) keeping(path string, content io.Reader) io.Reader {
	if u.contents == nil {
		u.contents = map[string]*bytes.Buffer{}
	}
	u.contents[path] = &bytes.Buffer{}
	return io.TeeReader(content, keeper{u, path})
}

// keeper appends to one of the contents, and drops it when there is no more room.
type keeper struct {
	all  *unwritten
	path string
}

func (k keeper) Write(b []byte) (int, error) {
	content := k.all.contents[k.path]
	switch {
	case content == nil:
	case k.all.size+len(b) > maxUnwritten:
		k.all.size -= content.Len()
		k.all.contents[k.path] = nil
	default:
		k.all.size += len(b)
		content.Write(b)
	}
	return len(b), nil
}

// diffLink prints what a hard link of an archive would change, if the diff has changed the file that it names.
func (i *Importer) diffLink(ctx context.Context, path string, v *convert.Value, content *bytes.Buffer) error {
	if content == nil {
		return i.skip(path, v.Name, fmt.Errorf("--diff keeps only %d MiB of changed files for hard links, and this is one to %q; "+
			"tar --hard-dereference stores its content", maxUnwritten>>20, v.Link))
	}
	v.Content = bytes.NewReader(content.Bytes())
	return i.put(ctx, path, v)
}
