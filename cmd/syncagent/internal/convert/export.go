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
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore/record"
)

// Writer writes values in a format that Read reads. Names have no slash before them.
type Writer interface {
	Write(name string, e *apiv1.Entry, value io.Reader) error
	Close() error // not of what is below
}

// modeOf returns the mode of a file for a value.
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

type dirWriter struct{ root *os.Root }

// ToDir writes files. No name can lead out of root.
func ToDir(root *os.Root) Writer { return dirWriter{root} }

func (d dirWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	if err := d.root.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	f, err := d.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err := recordExpiry(f, e); err != nil {
		return errors.Join(err, f.Close(), d.root.Remove(name))
	}
	_, err = io.Copy(f, value)
	if err == nil {
		err = f.Chmod(modeOf(e))
	}
	return errors.Join(err, f.Close())
}

func (dirWriter) Close() error { return nil }

type tarWriter struct {
	tar *tar.Writer
	zip *gzip.Writer // nil: not compressed
	out *bufio.Writer
}

// ToTar writes a tar file, which may be compressed.
func ToTar(w io.Writer, zipped bool) Writer {
	t := tarWriter{out: bufio.NewWriterSize(w, 1<<16)}
	w = t.out
	if zipped {
		t.zip = gzip.NewWriter(t.out)
		w = t.zip
	}
	t.tar = tar.NewWriter(w)
	return t
}

func (t tarWriter) Write(name string, e *apiv1.Entry, value io.Reader) error {
	h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: e.GetSize(), Mode: int64(modeOf(e)), ModTime: writtenAt(e)}
	h.PAXRecords = map[string]string{}
	if e.GetExpires() != nil {
		h.PAXRecords[expiryRecord] = expiryOf(e)
	}
	switch {
	case e.Mode == nil:
		h.PAXRecords["comment"] = NoMode
	case h.Mode == 0o775, h.Mode == 0o777:
		h.PAXRecords["comment"] = chosenMode
	}
	if err := t.tar.WriteHeader(h); err != nil {
		return err
	}
	_, err := io.Copy(t.tar, value)
	return err
}

func (t tarWriter) Close() error {
	err := t.tar.Close()
	if err == nil && t.zip != nil {
		err = t.zip.Close()
	}
	if err == nil {
		err = t.out.Flush()
	}
	return err
}

type lineWriter struct{ out *bufio.Writer }

// ToLines writes a JSON object for each value. batch reads them too, if the names are whole paths and the values small.
func ToLines(w io.Writer) Writer { return lineWriter{bufio.NewWriterSize(w, 1<<16)} }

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
	if _, err := io.Copy(encoder, value); err != nil {
		return err
	}
	err := encoder.Close()
	fmt.Fprint(l.out, "\"}\n")
	return err
}

func (l lineWriter) Close() error { return l.out.Flush() }
