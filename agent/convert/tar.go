package convert

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"

	"syncagent/internal/record"
)

// NoMode is the comment of a file in an archive whose value has no mode. Other programs ignore comments.
const NoMode = "syncagent: no mode"

// chosenMode is the comment of a file whose mode an import would take for that of a umask or of a disk.
const chosenMode = "syncagent: chosen mode"

// exported is the comment of any other file of an export that holds a Git LFS pointer, which an import would leave out.
const exported = "syncagent: exported"

const tarBlock = 512

func isTar(s *start) bool {
	_, err := tar.NewReader(bytes.NewReader(s.raw)).Next()
	return err == nil || len(s.raw) >= 262 && string(s.raw[257:262]) == "ustar"
}

// readTar reads one archive or several that were concatenated. It reads to the end of the input, to see whether that is
// complete.
func readTar(in *bufio.Reader, fn func(*Value) error) error {
	seen := newArchivedDirs()
	for {
		if err := readArchive(in, seen, fn); err != nil {
			return err
		}
		err := skipPadding(in)
		if errors.Is(err, io.EOF) {
			return seen.report(fn)
		}
		if err != nil {
			return at("tar", err)
		}
	}
}

// maxPadding bounds the zeros after an archive. A device can have no end of them.
const maxPadding = 1 << 30

// skipPadding reads up to the next byte that is not zero.
func skipPadding(in *bufio.Reader) error {
	for skipped := 0; skipped <= maxPadding; {
		if _, err := in.Peek(1); err != nil {
			return err
		}
		buffered, _ := in.Peek(in.Buffered())
		rest := bytes.TrimLeft(buffered, "\x00")
		zeros, _ := in.Discard(len(buffered) - len(rest))
		if len(rest) > 0 {
			return nil
		}
		skipped += zeros
	}
	return fmt.Errorf("more than %d MiB of zeros follow the end of the archive", maxPadding>>20)
}

func readArchive(in io.Reader, seen *archivedDirs, fn func(*Value) error) error {
	read := &position{in: in}
	t := tar.NewReader(read)
	dirs := map[string]fs.FileMode{} // those that shut somebody out; they come before their files
	for {
		next := (read.offset + tarBlock - 1) / tarBlock * tarBlock // where the next header begins
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			// A block of zeros ends an archive. Next also returns io.EOF if the input ends in padding, or after an extended header.
			if read.offset < next+tarBlock || read.dataEnd > next {
				return errorf("tar: it is cut off")
			}
			return nil
		}
		if err != nil {
			return at("tar", err)
		}
		if h.Typeflag == tar.TypeDir || h.Typeflag == 'D' {
			name := path.Join(".", path.Clean("/"+h.Name))
			seen.addDir(name)
			if h.Mode&0o011 != 0o011 {
				dirs[name] = h.FileInfo().Mode() | fs.ModeDir
			}
		}
		if v := member(t, h); v != nil {
			v.Shelter = shelterOf(v.Name, func(dir string) fs.FileMode { return cmp.Or(dirs[dir], 0o755) })
			v.Exported = v.Shelter.Export || slices.Contains([]string{NoMode, chosenMode, exported}, h.PAXRecords["comment"])
			if err := seen.add(v); err != nil {
				return err
			}
			if err := fn(v); err != nil {
				return err
			}
		}
		if _, err := io.Copy(io.Discard, t); err != nil { //nolint:gosec // a file that was left out is skipped, not stored
			return at("tar", err)
		}
	}
}

// position tracks how far an input was read.
type position struct {
	in      io.Reader
	offset  int64
	dataEnd int64 // only zeros were read from this offset on
}

func (p *position) Read(b []byte) (int, error) {
	n, err := p.in.Read(b)
	if data := bytes.TrimRight(b[:n], "\x00"); len(data) > 0 {
		p.dataEnd = p.offset + int64(len(data))
	}
	p.offset += int64(n)
	return n, err
}

// member returns a file of an archive, or nil for a record that is none.
func member(t *tar.Reader, h *tar.Header) *Value {
	v := &Value{Name: path.Clean("/" + h.Name)[1:], File: FileMode(h.FileInfo().Mode()), Recorded: true}
	v.setExpiry(h.PAXRecords[expiryRecord])
	switch h.PAXRecords["comment"] {
	case NoMode:
		v.File = 0
	case chosenMode:
		v.Mode = new(uint32(v.File.Perm()))
	}
	// git archive gives every file to root, under the umask 002. Only the archive of a commit has a header that names git.
	v.FromGit = h.Uname == "root" && h.Gname == "root" && (v.File == 0o664 || v.File == 0o775)
	switch h.Typeflag {
	case tar.TypeDir, tar.TypeXGlobalHeader, 'D', 'V': // D and V: the directories of --listed-incremental, and the label of -V
		return nil
	case tar.TypeLink:
		v.Link = path.Clean("/" + h.Linkname)[1:]
		return v
	case tar.TypeReg, tar.TypeGNUSparse:
	case tar.TypeSymlink:
		v.LeftOut = fmt.Errorf("%w; tar -h stores what they lead to", ErrLink)
		return v
	default:
		v.LeftOut = Irregular(h.FileInfo().Mode())
		return v
	}
	if h.Size > record.MaxValue {
		v.LeftOut = fmt.Errorf("%d bytes, no value can have more than %d", h.Size, record.MaxValue)
		return v
	}
	content := bufio.NewReader(t)
	v.Content = part{content}
	head, _ := content.Peek(len(gitCryptMagic)) // reading the content reports an error
	v.Encrypted = string(head) == gitCryptMagic
	if strings.HasPrefix(path.Base(v.Name), "._") {
		if magic, _ := content.Peek(4); string(magic) == "\x00\x05\x16\x07" {
			const kind = " ._NAME, in which tar on a Mac keeps attributes of files"
			v.Remark = Remark{One: "file" + kind, Many: "files" + kind}
		}
	}
	return v
}

// ErrLink is the reason why a symbolic link was left out.
var ErrLink = errors.New("symbolic links are not followed")

// Irregular says why a file that is not regular cannot be a value.
func Irregular(mode fs.FileMode) error {
	switch {
	case mode&fs.ModeSymlink != 0:
		return ErrLink
	case mode&fs.ModeNamedPipe != 0:
		return errors.New("a named pipe")
	case mode&fs.ModeSocket != 0:
		return errors.New("a socket")
	case mode&fs.ModeDevice != 0:
		return errors.New("a device")
	}
	return errors.New("not a regular file")
}

// part is a value in an archive. If it cannot be read, the whole input is invalid.
type part struct{ io.Reader }

func (v part) Read(p []byte) (int, error) {
	n, err := v.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = at("tar", err)
	}
	return n, err
}
