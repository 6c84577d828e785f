package importer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
)

// uploader is a collector that takes large values, too.
type uploader struct{ collector }

func (u *uploader) PutLarge(_ context.Context, put *apiv1.PutRequest, content io.Reader, _ bool) (*apiv1.WriteResponse, error) {
	if _, err := io.Copy(io.Discard, content); err != nil {
		return nil, err
	}
	u.ops = append(u.ops, &apiv1.Op{Op: &apiv1.Op_Put{Put: put}})
	return &apiv1.WriteResponse{}, nil
}

// compared writes a file, and returns its change as a rehearsal would.
func compared(t *testing.T, name, version string, size int) Change {
	content := bytes.Repeat([]byte("x"), size)
	f := &file{dir: t.TempDir(), name: name, size: int64(size), sum: sha256.Sum256(content)}
	if size > record.MaxInlineValue {
		read := &unlessSame{Reader: bytes.NewReader(content)}
		_, _ = io.Copy(io.Discard, read) // it is in memory
		f.sum = sha256.Sum256(read.list.Encode())
	}
	if err := os.WriteFile(filepath.Join(f.dir, name), content, 0o600); err != nil {
		t.Fatal(err)
	}
	return Change{Path: "/" + name, Compared: version, Put: &apiv1.PutRequest{}, file: f}
}

func TestWriteNamesTheComparedVersions(t *testing.T) {
	gone := Change{Path: "/a-gone", Compared: "v1"}
	changes := []Change{gone, compared(t, "changed", "v2", 1), compared(t, "new", "", 1), gone, compared(t, "z-large", "v3", record.MaxInlineValue+1)}
	w := &uploader{}
	if err := Write(t.Context(), w, changes); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, op := range w.ops {
		switch put := op.GetPut(); {
		case put == nil:
			got = append(got, "delete "+op.GetDelete().GetPath()+" over "+op.GetDelete().GetIfVersion())
		case put.GetIfAbsent():
			got = append(got, "create "+put.GetPath())
		default:
			got = append(got, "put "+put.GetPath()+" over "+put.GetIfVersion())
		}
	}
	want := []string{"put /z-large over v3", "put /changed over v2", "create /new", "delete /a-gone over v1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWriteRefusesAFileThatHasChanged(t *testing.T) {
	edits := map[string]func(name string, size int) error{
		"edited":  func(name string, size int) error { return os.WriteFile(name, bytes.Repeat([]byte("y"), size), 0o600) },
		"grown":   func(name string, _ int) error { return os.Truncate(name, 2*record.MaxInlineValue) },
		"removed": func(name string, _ int) error { return os.Remove(name) },
	}
	for how, edit := range edits {
		for _, size := range []int{0, 1, record.MaxInlineValue + 1} {
			if how == "edited" && size == 0 {
				continue
			}
			c, w := compared(t, "file", "", size), &uploader{}
			if err := edit(filepath.Join(c.file.dir, "file"), size); err != nil {
				t.Fatal(err)
			}
			if err := Write(t.Context(), w, []Change{c}); api.CodeOf(err) != api.CodePrecondition || len(w.ops) > 0 {
				t.Errorf("a file of %d bytes was %s: %d changes, error %v", size, how, len(w.ops), err)
			}
		}
	}
}
