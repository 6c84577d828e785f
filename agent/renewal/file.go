package renewal

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
)

const (
	minAdded   = 1000        // lines that may be added before the file is written again, or as many as it had then
	retryAfter = time.Minute // a write that failed
)

// file keeps a Table as lines of JSON. A later line about a series replaces an earlier one.
type file struct {
	name   string
	log    *slog.Logger
	opened time.Time
	room   int       // lines that may be added; 0 after a start, since a crash may have torn the last one
	failed time.Time // when it could not be written
}

type line struct {
	Path    string `json:"path"`
	First   string `json:"first"`
	Last    string `json:"last"`
	Content []byte `json:"content"`
	Expires int64  `json:"expires"` // Unix milliseconds
	Ended   bool   `json:"ended,omitempty"`
	Resumes bool   `json:"resumes,omitempty"`
}

func newFile(dataDir string, log *slog.Logger) file {
	return file{name: filepath.Join(dataDir, "renewals.jsonl"), log: log, opened: time.Now()}
}

func encode(path string, s Series) []byte {
	text, _ := json.Marshal(line{path, s.First.String(), s.Last.String(), s.Content[:], s.Expires.UnixMilli(), s.Ended, s.Resumes}) // it has no type that can fail
	return append(text, '\n')
}

func decode(text []byte) (path string, s Series, ok bool) {
	var l line
	if json.Unmarshal(text, &l) != nil || len(l.Content) != len(s.Content) {
		return "", s, false
	}
	first, _, errFirst := record.ParseVersion(l.First)
	last, _, errLast := record.ParseVersion(l.Last)
	s = Series{First: first, Last: last, Content: record.ID(l.Content), Expires: time.UnixMilli(l.Expires).UTC(), Ended: l.Ended, Resumes: l.Resumes}
	return l.Path, s, errFirst == nil && errLast == nil
}

// read calls fn for each line up to the first flaw.
func (f *file) read(fn func(path string, s Series)) {
	text, err := os.ReadFile(f.name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("the record of renewed values is lost: a stopped change may be tried once more", "error", err)
	}
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		path, s, ok := decode(lines.Bytes())
		if !ok {
			return
		}
		fn(path, s)
	}
}

// add appends a line. It returns false if the whole file is to be written instead.
func (f *file) add(path string, s Series) bool {
	if f.room == 0 {
		return time.Since(f.failed) < retryAfter
	}
	f.room--
	out, err := os.OpenFile(f.name, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return false
	}
	_, err = out.Write(encode(path, s))
	return errors.Join(err, out.Close()) == nil
}

func (f *file) rewrite(all map[string][]Series) {
	var text []byte
	for path, series := range all {
		for _, s := range series {
			text = append(text, encode(path, s)...)
		}
	}
	f.room = max(len(all), minAdded)
	if err := atomicfile.Write(f.name, text, 0o600); err != nil {
		f.room, f.failed = 0, time.Now()
		f.log.Error("cannot record which values are renewed: after a restart a stopped change may be tried once more", "error", err)
	}
}
