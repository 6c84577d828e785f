package source

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/safepath"
)

// keptDeletes is how many of the newest deletes a deleteLog remembers at least. It never has more than twice as many.
const keptDeletes = 50_000

// deleteLog remembers the version of the last delete of each path, across restarts. A mirror with several agents needs that to recognise
// a deleted value on an agent that is behind. Call load once, set for each change, and save to make the changes durable.
//
// Its file has a line "VERSION PATH" for each change, so a delete costs one short append. A line with the zero version takes the path
// out. When the appended lines outnumber the others, the file is written again. A deleteLog is not safe for concurrent use.
type deleteLog struct {
	// file is the path of the log on disk.
	file string
	// keep is keptDeletes, except in tests.
	keep int
	// last has the version of the last delete, by path.
	last map[string]record.Version
	// unsaved has the changes since the last save. The zero version says that the path was taken out.
	unsaved map[string]record.Version
	// room is how many lines may be appended before the whole file is written again. It is 0 after a start, because a crash may have
	// left half a line at the end.
	room int
}

// newDeleteLog returns an empty log. Its file lies in stateDir, and is named after target, the mirror's directory or file.
func newDeleteLog(stateDir, target string) deleteLog {
	return deleteLog{
		file: atomicfile.StatePath(stateDir, target, ".deletes"), keep: keptDeletes,
		last: map[string]record.Version{}, unsaved: map[string]record.Version{},
	}
}

// set records the delete of a path, or forgets the path for the zero version. It drops the oldest deletes when there are too many.
func (l *deleteLog) set(path string, v record.Version) {
	if l.last[path] == v {
		return
	}
	l.unsaved[path] = v
	if v.IsZero() {
		delete(l.last, path)
		return
	}
	l.last[path] = v
	if len(l.last) <= 2*l.keep {
		return
	}
	newestFirst := slices.SortedFunc(maps.Keys(l.last), func(a, b string) int { return l.last[b].Compare(l.last[a]) })
	for _, old := range newestFirst[l.keep:] {
		delete(l.last, old)
		delete(l.unsaved, old)
	}
	l.room = 0
}

// newest returns a map with only the latest delete, or nil if the log is empty.
func (l *deleteLog) newest() map[string]record.Version {
	if len(l.last) == 0 {
		return nil
	}
	path := slices.MaxFunc(slices.Collect(maps.Keys(l.last)), func(a, b string) int { return l.last[a].Compare(l.last[b]) })
	return map[string]record.Version{path: l.last[path]}
}

// load reads the file, which may be missing. It skips invalid lines, and stops at a line that is incomplete or too long.
func (l *deleteLog) load() error {
	f, err := safepath.Open(l.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	defer clear(l.unsaved)
	for lines := bufio.NewReader(f); ; {
		line, err := lines.ReadSlice('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		version, path, _ := strings.Cut(string(line[:len(line)-1]), " ")
		if v, _, err := record.ParseVersion(version); err == nil && record.CheckPath(path) == nil {
			l.set(path, v)
		}
	}
}

// save makes the changes durable. It appends them if there is room, and otherwise replaces the file atomically.
func (l *deleteLog) save() error {
	if len(l.unsaved) == 0 {
		return nil
	}
	dir, err := openStateDir(l.file)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	name := filepath.Base(l.file)
	l.room -= len(l.unsaved)
	if l.room < 0 || appendTo(dir, name, deleteLines(l.unsaved)) != nil {
		l.room = 0
		if err := atomicfile.WriteIn(dir, name, deleteLines(l.last), 0o600); err != nil {
			return err
		}
		l.room = len(l.last)
	}
	clear(l.unsaved)
	return nil
}

// openStateDir opens the directory of a state file, and makes it if it is missing.
func openStateDir(file string) (*os.Root, error) {
	if err := safepath.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	return safepath.OpenRoot(filepath.Dir(file))
}

// deleteLines returns the lines of the file for some deletes.
func deleteLines(deletes map[string]record.Version) (text []byte) {
	for path, v := range deletes {
		text = fmt.Appendf(text, "%s %s\n", v, path)
	}
	return text
}

// appendTo appends text to an existing file in dir, and syncs it to disk.
func appendTo(dir *os.Root, name string, text []byte) error {
	f, err := dir.OpenFile(name, os.O_WRONLY|os.O_APPEND|syscall.O_NONBLOCK, 0) // a pipe must not block
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
