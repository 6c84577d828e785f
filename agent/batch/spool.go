package batch

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
)

// spoolMemory is how many bytes a spool collects before it writes them to its file.
const spoolMemory = 1 << 20

// Spool is a list of lines, such as paths, whose memory does not grow with their number: a long list goes to a temporary file without a
// name. If that cannot be made or written, as in a container with a read-only root, the rest stays in memory. The zero value is empty.
type Spool struct {
	Count      int      // of lines
	file       *os.File // nil until it is needed
	size       int64    // of the lines in file
	rest       []byte   // the lines after them
	fileFailed bool     // nothing more is written to file
}

// Add appends a line, which has no line break.
func (s *Spool) Add(line string) {
	s.Count++
	s.rest = fmt.Appendln(s.rest, line)
	if len(s.rest) >= spoolMemory && !s.fileFailed {
		s.fileFailed = s.spill() != nil
	}
}

// spill moves rest to the file.
func (s *Spool) spill() error {
	if s.file == nil {
		file, err := os.CreateTemp("", "syncagent-")
		if err != nil {
			return err
		}
		s.file = file
		if err := os.Remove(file.Name()); err != nil { // nothing is left if the command is killed
			return err
		}
	}
	if _, err := s.file.Write(s.rest); err != nil {
		return err
	}
	s.size += int64(len(s.rest))
	s.rest = s.rest[:0]
	return nil
}

// Each calls fn for the lines in their order, until it returns an error.
func (s *Spool) Each(fn func(line string) error) error {
	from := io.Reader(bytes.NewReader(s.rest))
	if s.size > 0 {
		from = io.MultiReader(io.NewSectionReader(s.file, 0, s.size), from)
	}
	lines := bufio.NewReaderSize(from, 64<<10)
	for range s.Count {
		line, err := lines.ReadString('\n')
		if err != nil { // a part of a path would name another one
			return fmt.Errorf("read a temporary file: %w", err)
		}
		if err := fn(line[:len(line)-1]); err != nil {
			return err
		}
	}
	return nil
}

// EachChunk is Each for up to so many lines at a time.
func (s *Spool) EachChunk(size int, fn func(lines []string) error) error {
	var chunk []string
	left := s.Count
	return s.Each(func(line string) error {
		chunk = append(chunk, line)
		left--
		if len(chunk) < size && left > 0 {
			return nil
		}
		err := fn(chunk)
		chunk = nil
		return err
	})
}

// Close frees the file, and leaves the spool empty.
func (s *Spool) Close() {
	if s.file != nil {
		_ = s.file.Close() // its content is no longer needed
	}
	*s = Spool{}
}
