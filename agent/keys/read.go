package keys

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
)

// Stdin is the file name that stands for standard input.
const Stdin = "-"

// pipeModes are the types of a pipe. Under ssh and some languages, standard input is a socket.
const pipeModes = fs.ModeNamedPipe | fs.ModeSocket

// drained remembers what pipes and standard input held. They can be read only once, but a client reads its key for every connection.
var drained struct {
	sync.Mutex
	inputs []input
}

type input struct {
	info fs.FileInfo
	text []byte
}

func drainedInput(info fs.FileInfo) (input, bool) {
	drained.Lock()
	defer drained.Unlock()
	i := slices.IndexFunc(drained.inputs, func(in input) bool { return os.SameFile(in.info, info) })
	if i < 0 {
		return input{}, false
	}
	return drained.inputs[i], true
}

// Drained reports whether f is a pipe or standard input from which a key was read. Whoever reads it next would take it for empty.
func Drained(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}
	_, ok := drainedInput(info)
	return ok
}

// permissions returns who can use a key file. A pipe keeps nothing for others to read.
func permissions(info fs.FileInfo) fs.FileMode {
	if info.Mode()&pipeModes != 0 {
		return 0
	}
	return info.Mode().Perm()
}

func stat(file string) (fs.FileInfo, error) {
	if file == Stdin {
		return os.Stdin.Stat()
	}
	return os.Stat(file)
}

// read returns the content of a file, a pipe or standard input. The information is that of the open file, so nobody can swap the file
// between the check of its mode and the read.
func read(file string, limit int64) ([]byte, fs.FileInfo, error) {
	if info, err := stat(file); err == nil { // before the open, which would wait for another writer of a named pipe
		if in, ok := drainedInput(info); ok {
			return in.text, info, nil
		}
	}
	f := os.Stdin
	if file != Stdin {
		var err error
		f, err = os.Open(file)
		if err != nil {
			return nil, nil, err
		}
		defer f.Close() //nolint:errcheck // read only
	}
	return readOpen(f, limit)
}

// readOpen is read for an open file. It looks for a drained pipe again, because macOS gives the name /dev/fd/N another inode number
// than the open pipe.
func readOpen(f *os.File, limit int64) ([]byte, fs.FileInfo, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, nil, err
	}
	if in, ok := drainedInput(info); ok {
		return in.text, info, nil
	}
	pipe := info.Mode()&pipeModes != 0
	if !pipe && !info.Mode().IsRegular() { // a terminal would show the key
		return nil, nil, fmt.Errorf("%s is not a regular file or a pipe", f.Name())
	}
	text, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, nil, err
	}
	if int64(len(text)) > limit {
		return nil, nil, fmt.Errorf("%s is over the limit of %d bytes", f.Name(), limit)
	}
	if pipe || f == os.Stdin {
		drained.Lock()
		defer drained.Unlock()
		drained.inputs = append(drained.inputs, input{info, text})
	}
	return text, info, nil
}
