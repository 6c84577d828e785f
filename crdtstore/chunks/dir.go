package chunks

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

// Dir keeps each chunk in a file of its own, DIR/ab/abcd...-0123..., named by chunk ID and path key. Chunks that are put at
// the same time become durable together: the file system writes its journal for all of them at once.
type Dir struct {
	dir     string
	syncing sync.Mutex // one group syncs its files

	mu   sync.Mutex
	next *group // that a new file can join
}

// NewDir returns the files in a directory, which is made when it is needed.
func NewDir(dir string) *Dir { return &Dir{dir: dir} }

// group holds new files that become durable together.
type group struct {
	files []newFile
	done  chan struct{} // closed when err is known
	err   error
}

// newFile is an open file that does not have its name yet.
type newFile struct {
	*os.File
	as string
}

const (
	newPrefix     = ".new-"    // of a file that is not complete yet
	damagedSuffix = ".damaged" // of a file that is set aside
	maxSyncs      = 16         // files or directories of a group that are synced at the same time
)

func (d *Dir) name(ref Ref) string {
	text := ref.ID.String() + "-" + hex.EncodeToString(ref.Path[:])
	return filepath.Join(d.dir, text[:2], text)
}

// parseName undoes name.
func parseName(text string) (ref Ref, ok bool) {
	id, path, _ := strings.Cut(text, "-")
	rawID, err := hex.DecodeString(id)
	rawPath, err2 := hex.DecodeString(path)
	if err != nil || err2 != nil || len(rawID) != len(ref.ID) || len(rawPath) != len(ref.Path) {
		return ref, false
	}
	copy(ref.ID[:], rawID)
	copy(ref.Path[:], rawPath)
	return ref, true
}

// Put implements Files.
func (d *Dir) Put(ref Ref, chunk []byte) error {
	f, err := d.write(d.name(ref), chunk)
	if err == nil {
		err = d.makeDurable(f)
	}
	if err != nil {
		return fmt.Errorf("store chunk: %w", err)
	}
	return nil
}

func (d *Dir) write(name string, chunk []byte) (newFile, error) {
	dir := filepath.Dir(name)
	f, err := os.CreateTemp(dir, newPrefix)
	if errors.Is(err, fs.ErrNotExist) {
		err = d.makeDir(dir)
		if err == nil {
			f, err = os.CreateTemp(dir, newPrefix)
		}
	}
	if err != nil {
		return newFile{}, err
	}
	_, err = f.Write(chunk)
	if err != nil {
		return newFile{}, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return newFile{f, name}, nil
}

// makeDurable returns when a file is durable under its name. The caller with the first file of a group works for all of it.
func (d *Dir) makeDurable(f newFile) error {
	d.mu.Lock()
	g := d.next
	first := g == nil
	if first {
		g = &group{done: make(chan struct{})}
		d.next = g
	}
	g.files = append(g.files, f)
	d.mu.Unlock()
	if first {
		g.err = d.finish(g)
		close(g.done)
	}
	<-g.done
	return g.err
}

func (d *Dir) finish(g *group) error {
	d.syncing.Lock()
	d.mu.Lock()
	d.next = nil
	d.mu.Unlock()
	err := g.place()
	d.syncing.Unlock() // the next group syncs its files beside the directories of this one
	if err != nil {
		return err
	}
	dirs := make(map[string]struct{}, len(g.files))
	for _, f := range g.files {
		dirs[filepath.Dir(f.as)] = struct{}{}
	}
	syncers := errgroup.Group{}
	syncers.SetLimit(maxSyncs)
	for dir := range dirs {
		syncers.Go(func() error { return disk.SyncDir(dir) })
	}
	return syncers.Wait()
}

// place syncs all files and then gives them their names.
func (g *group) place() error {
	syncers := errgroup.Group{}
	syncers.SetLimit(maxSyncs)
	for _, f := range g.files {
		syncers.Go(func() error { return errors.Join(f.Sync(), f.Close()) })
	}
	err := syncers.Wait()
	for _, f := range g.files {
		if err == nil {
			err = errors.Join(os.Rename(f.Name(), f.as), disk.RemoveIfThere(f.as+damagedSuffix))
		}
		if err != nil {
			_ = os.Remove(f.Name()) // the next start will find it
		}
	}
	return err
}

// makeDir makes one of the directories of chunks, durably.
func (d *Dir) makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(disk.SyncDir(d.dir), disk.SyncDir(filepath.Dir(d.dir)))
}

// Get implements Files.
func (d *Dir) Get(ref Ref, buf []byte) ([]byte, error) {
	f, err := os.Open(d.name(ref))
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	// One byte more than a chunk can have, so that a file that is too long shows.
	buf = slices.Grow(buf[:0], record.ChunkSize+1)[:record.ChunkSize+1]
	n, err := io.ReadFull(f, buf)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	return buf[:n], err
}

// ReadAt implements Files.
func (d *Dir) ReadAt(ref Ref, buf []byte, from int64) (int, error) {
	f, err := os.OpenFile(d.name(ref), os.O_RDONLY|syscall.O_NONBLOCK, 0) // Go would set and clear that flag: four of eight calls
	if err != nil {
		return 0, err
	}
	defer f.Close() //nolint:errcheck // read only
	return f.ReadAt(buf, from)
}

// SetAside implements Files.
func (d *Dir) SetAside(ref Ref) error {
	name := d.name(ref)
	if err := os.Rename(name, name+damagedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("set chunk aside: %w", err)
	}
	return nil
}

// Remove implements Files.
func (d *Dir) Remove(ref Ref) error {
	name := d.name(ref)
	if err := errors.Join(disk.RemoveIfThere(name), disk.RemoveIfThere(name+damagedSuffix)); err != nil {
		return fmt.Errorf("remove chunk: %w", err)
	}
	return nil
}

// Each implements Files. Files that a crash left incomplete are removed, so it must not run beside Put. Files and directories of
// other programs are left alone.
func (d *Dir) Each(fn func(ref Ref, whole bool) error) error {
	dirs, err := os.ReadDir(d.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list chunks: %w", err)
	}
	for _, sub := range dirs {
		if b, err := hex.DecodeString(sub.Name()); err != nil || len(b) != 1 || sub.Type().IsRegular() {
			continue
		}
		if err := d.eachIn(filepath.Join(d.dir, sub.Name()), fn); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dir) eachIn(dir string, fn func(ref Ref, whole bool) error) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list chunks: %w", err)
	}
	for _, f := range files {
		name, aside := strings.CutSuffix(f.Name(), damagedSuffix)
		ref, isChunk := parseName(name)
		switch {
		case f.IsDir():
		case strings.HasPrefix(name, newPrefix):
			err = os.Remove(filepath.Join(dir, f.Name()))
		case isChunk && d.name(ref) == filepath.Join(dir, name):
			err = fn(ref, !aside)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
