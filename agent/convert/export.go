package convert

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/text/lfs"
)

// Writer writes values in a format that Read reads. Names have no slash before them.
type Writer interface {
	Write(name string, e *apiv1.Entry, value io.Reader) error
	Close() error // not of what is below
}

// copier copies values with one buffer. io.Copy would allocate one for each value, which costs more than all the rest of an export.
type copier struct{ buffer []byte }

func newCopier() copier { return copier{make([]byte, 32<<10)} }

func (c copier) copyValue(to io.Writer, value io.Reader) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, value, c.buffer) // the ReadFrom of a file would not use the buffer
	return err
}

// modeOf returns the mode of a file for a value, where nothing else protects the file. A value without a mode may be a secret that
// relies on the file_mode of its mirrors.
func modeOf(e *apiv1.Entry) fs.FileMode {
	if e.Mode == nil {
		return 0o600
	}
	return fs.FileMode(e.GetMode())
}

// writtenAt returns when a value was written, to the second.
func writtenAt(e *apiv1.Entry) time.Time {
	hlc, err := record.ParseHLC(e.GetHlc())
	if err != nil {
		return time.Time{}
	}
	return hlc.Time().Truncate(time.Second)
}

type dirWriter struct {
	copier
	root *os.Root
	ours bool   // root is under the control of this user, so the files can have the modes that a mirror gives them
	last string // the directory of the last file

	lists  newLists
	setgid fs.FileMode // that bit of root, which its subdirectories inherit
}

// ToDir writes files into an empty directory, and leaves its permission bits alone. No name can lead out of root. If root belongs to
// somebody else, or is for everybody as /tmp is, the files of values without a mode are private.
func ToDir(root *os.Root) Writer {
	info, err := root.Stat(".")
	ours := err == nil && info.Mode()&0o002 == 0 && mayChmod(info)
	if ours && takesExportMark(info.Mode()) {
		ours = root.Chmod(".", info.Mode()|fs.ModeSticky) == nil
	}
	w := &dirWriter{copier: newCopier(), root: root, ours: ours, lists: newLists{}}
	if ours {
		w.setgid = info.Mode() & fs.ModeSetgid
	}
	return w
}

func mayChmod(file fs.FileInfo) bool {
	user := os.Geteuid()
	return user == 0 || int(file.Sys().(*syscall.Stat_t).Uid) == user
}

// makeDir makes a directory and its parents. A strict umask must not close them, or an import would take their files for private.
func (d *dirWriter) makeDir(name string) error {
	if name == d.last {
		return nil
	}
	d.last = name
	err := d.root.MkdirAll(name, 0o755)
	for ; err == nil && d.ours && name != "."; name = path.Dir(name) {
		err = d.root.Chmod(name, 0o755|d.setgid)
	}
	return err
}

func (d *dirWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	if err := d.makeDir(path.Dir(name)); err != nil {
		return err
	}
	mode := modeOf(e)
	if e.Mode == nil && d.ours {
		mode = filemode.Default
	}
	return d.lists.noting(name, e, mode, value, func(content io.Reader) error { return d.create(name, e, mode, content) })
}

// create writes a new file. The entry is nil if the file is no value.
func (d *dirWriter) create(name string, e *apiv1.Entry, mode fs.FileMode, content io.Reader) error {
	f, err := d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	recordExpiry(f, e)
	err = d.copyValue(f, content)
	if err == nil {
		err = f.Chmod(mode)
	}
	return errors.Join(err, f.Close())
}

func (d *dirWriter) Close() error {
	return d.lists.writeAll(func(name string, list *newList) error { return d.create(name, nil, list.mode, &list.text) })
}

type tarWriter struct {
	copier
	tar *tar.Writer
	zip *gzip.Writer // nil: not compressed
	out *bufio.Writer

	lists newLists
}

// ToTar writes a tar file, which may be compressed.
func ToTar(w io.Writer, zipped bool) Writer {
	t := tarWriter{copier: newCopier(), out: bufio.NewWriterSize(w, 1<<16), lists: newLists{}}
	w = t.out
	if zipped {
		t.zip = gzip.NewWriter(t.out)
		w = t.zip
	}
	t.tar = tar.NewWriter(w)
	return t
}

func (t tarWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	return t.lists.noting(name, e, modeOf(e), value, func(content io.Reader) error { return t.addValue(name, e, content) })
}

func (t tarWriter) addValue(name string, e *apiv1.Entry, value io.Reader) error {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: e.GetSize(), Mode: int64(modeOf(e)), ModTime: writtenAt(e)}
	h.PAXRecords = map[string]string{}
	if e.GetExpires() != nil {
		h.PAXRecords[expiryRecord] = expiryOf(e)
	}
	var small []byte // the content, if it may be a Git LFS pointer
	if h.Size < lfs.Limit {
		var err error
		small, err = io.ReadAll(value)
		if err != nil {
			return err
		}
		value = bytes.NewReader(small)
	}
	switch {
	case e.Mode == nil:
		h.PAXRecords["comment"] = NoMode
	case h.Mode == 0o775, h.Mode == 0o777:
		h.PAXRecords["comment"] = chosenMode
	case lfs.IsPointer(small):
		h.PAXRecords["comment"] = exported
	}
	if err := t.tar.WriteHeader(h); err != nil {
		return err
	}
	return t.copyValue(t.tar, value)
}

func (t tarWriter) addList(name string, list *newList) error {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(list.text.Len()), Mode: int64(list.mode), ModTime: list.written}
	if err := t.tar.WriteHeader(h); err != nil {
		return err
	}
	return t.copyValue(t.tar, &list.text)
}

func (t tarWriter) Close() error {
	err := t.lists.writeAll(t.addList)
	if err == nil {
		err = t.tar.Close()
	}
	if err == nil && t.zip != nil {
		err = t.zip.Close()
	}
	if err == nil {
		err = t.out.Flush()
	}
	return err
}

type lineWriter struct {
	copier
	out *bufio.Writer
}

// ToLines writes a JSON object for each value. batch reads them too, if the names are whole paths and the values small.
func ToLines(w io.Writer) Writer { return lineWriter{newCopier(), bufio.NewWriterSize(w, 1<<16)} }

// Write encodes the value while it is read.
func (l lineWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	var at bytes.Buffer
	encode := json.NewEncoder(&at)
	encode.SetEscapeHTML(false)
	if err := encode.Encode("/" + name); err != nil {
		return err
	}
	mode := "" // before the value, as earlier versions want it
	if e.Mode != nil {
		mode = fmt.Sprintf("%04o", e.GetMode())
	}
	fmt.Fprintf(l.out, `{"op":"put","path":%s,"mode":"%s",`, bytes.TrimSpace(at.Bytes()), mode) // out keeps its errors
	if e.GetExpires() != nil {
		fmt.Fprintf(l.out, `"expires":%q,`, expiryOf(e))
	}
	fmt.Fprint(l.out, `"value_base64":"`)
	encoder := base64.NewEncoder(base64.StdEncoding, l.out)
	if err := l.copyValue(encoder, value); err != nil {
		return err
	}
	err := encoder.Close()
	fmt.Fprint(l.out, "\"}\n")
	return err
}

func (l lineWriter) Close() error { return l.out.Flush() }
