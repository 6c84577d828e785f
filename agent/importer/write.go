package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/record"
	"syncagent/internal/sys/ioerr"
)

// Change is a put or a delete that may replace only the version that was compared.
type Change struct {
	Path     string
	Compared string            // empty: the path had no value
	Put      *apiv1.PutRequest // nil: the change is a delete

	file *file // has the content; nil: Put has it
}

// file is a file as a rehearsal has read it. Its content stays on the disk, because a directory may be larger than the memory.
type file struct {
	dir, name   string
	followLinks bool
	size        int64
	sum         [sha256.Size]byte // as in shown
}

// IsLarge reports whether the change needs a write of its own.
func (c Change) IsLarge() bool { return c.file != nil && c.file.size > record.MaxInlineValue }

// rank orders the changes of a write that has to be split. A mirror can wait only for a large file that was written before the files
// that name it, and no file may go before its replacement is there.
func (c Change) rank() int {
	switch {
	case c.IsLarge():
		return 0
	case c.Put != nil:
		return 1
	}
	return 2
}

// Write sends changes as one write, or as few as the limits allow. It fails with CodePrecondition if a path or a file is no longer as it
// was compared.
func Write(ctx context.Context, w Writer, changes []Change) error {
	changes = slices.Clone(changes)
	slices.SortFunc(changes, func(a, b Change) int { return cmp.Or(a.rank()-b.rank(), cmp.Compare(a.Path, b.Path)) })
	changes = slices.CompactFunc(changes, func(a, b Change) bool { return a.Path == b.Path }) // two directories may delete one path
	for n, c := range changes {
		if err := c.send(ctx, w, n == len(changes)-1); err != nil {
			return err
		}
	}
	return w.Finish(ctx)
}

func (c Change) send(ctx context.Context, w Writer, last bool) error {
	if c.Put == nil {
		op := batch.DeleteOp(c.Path)
		op.GetDelete().IfVersion = c.Compared
		return w.Change(ctx, "delete", c.Path, 0, op)
	}
	put := proto.CloneOf(c.Put)
	put.Path, put.IfVersion, put.IfAbsent = c.Path, c.Compared, c.Compared == ""
	if c.IsLarge() {
		w.Announce("put", c.Path)
		return c.file.read(func(content io.Reader) error {
			checked := &onlySame{unlessSame: unlessSame{Reader: content, sum: c.file.sum}}
			_, err := w.PutLarge(ctx, put, checked, last)
			if checked.differs.Load() {
				return c.file.edited()
			}
			return err
		})
	}
	if c.file != nil {
		var err error
		put.Value, err = c.file.readSmall()
		if err != nil {
			return err
		}
	}
	return w.Change(ctx, "put", c.Path, len(put.GetValue()), batch.PutOps(put)[0])
}

func (f *file) readSmall() (value []byte, err error) {
	err = f.read(func(content io.Reader) (err error) {
		value, err = io.ReadAll(io.LimitReader(content, f.size+1))
		if err == nil && sha256.Sum256(value) != f.sum {
			return f.edited()
		}
		return err
	})
	return value, err
}

func (f *file) read(fn func(content io.Reader) error) error {
	files, err := convert.OpenDir(f.dir, f.followLinks)
	if err != nil {
		return api.Errorf("file", "read directory %s: %w", f.dir, ioerr.Reason(err))
	}
	defer files.Close() //nolint:errcheck // read only
	return files.File(f.name, func(v *convert.Value) error {
		if v.LeftOut != nil {
			return f.edited()
		}
		return fn(v.Content)
	})
}

func (f *file) edited() error {
	return api.Errorf(api.CodePrecondition, "%s has changed since it was checked", filepath.Join(f.dir, f.name)).WithHint("run this command again")
}

// onlySame reads a large value, and fails at its end unless it has the sum. That cancels its upload.
type onlySame struct {
	unlessSame
	differs atomic.Bool // an upload may read in a goroutine of its own
}

func (o *onlySame) Read(p []byte) (int, error) {
	n, err := o.unlessSame.Read(p)
	switch {
	case errors.Is(err, errUnchanged):
		return n, io.EOF
	case errors.Is(err, io.EOF):
		o.differs.Store(true)
		return n, errors.New("the file has changed")
	}
	return n, err
}

// Sum returns the SHA-256 of the content that a put would write.
func (c Change) Sum() (sum []byte, err error) {
	hash := sha256.New()
	hash.Write(c.Put.GetValue())
	if c.file != nil {
		hash.Reset()
		err = c.file.read(func(content io.Reader) error {
			_, err := io.Copy(hash, content)
			return err
		})
	}
	return hash.Sum(nil), err
}
