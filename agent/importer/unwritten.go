package importer

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"syncagent/agent/convert"
)

// maxUnwritten is how many bytes of an archive an unwritten keeps in memory for the sake of hard links.
const maxUnwritten = 64 << 20

// unwritten has contents of an archive that are not written, as with --diff. A hard link names an earlier file, which an import
// otherwise reads back from the store.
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

// keep reads the content of a path. If that is nil, the path is a hard link, and shares what is kept of its target.
func (u *unwritten) keep(path string, content io.Reader, target string) error {
	if content != nil {
		_, err := io.Copy(io.Discard, u.keeping(path, content))
		return err
	}
	if shared, kept := u.contents[target]; kept {
		u.contents[path] = shared
	} else {
		delete(u.contents, path) // the archive had the path before
	}
	return nil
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

// linkToUnwritten imports a hard link to one of the contents of an unwritten.
func (i *Importer) linkToUnwritten(ctx context.Context, path string, v *convert.Value, content *bytes.Buffer) error {
	if content == nil {
		return i.skip(path, v.Name, fmt.Errorf("an import keeps only %d MiB of unwritten files for hard links, and this is one to %q; "+
			"tar --hard-dereference stores its content", maxUnwritten>>20, v.Link))
	}
	v.Content = bytes.NewReader(content.Bytes())
	return i.put(ctx, path, v)
}
