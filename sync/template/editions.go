package template

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"syncagent/crdtstore/record"
)

// While an edit of a template is refused or cannot be rendered, backends still come and go. They belong into the last good text, which was made of files that
// the edit has replaced. So a Source keeps the last editions of those files. The edit itself waits like a value without a TTL.

const (
	maxEditions    = 8
	maxEditionFile = 64 << 20 // bytes; a larger file is not read again
)

// templateFile is a template, or one that it includes, as it was read.
type templateFile struct {
	Text    []byte `json:"text"`
	Mode    uint16 `json:"mode"`
	Foreign string `json:"foreign,omitempty"` // see hostFile
}

func templateFileOf(f hostFile, mode uint16) templateFile {
	kept := templateFile{Text: []byte(f.text), Mode: mode}
	if f.foreign != nil {
		kept.Foreign = f.foreign.Error()
	}
	return kept
}

func (t templateFile) hostFile() hostFile {
	f := hostFile{text: string(t.Text)}
	if t.Foreign != "" {
		f.foreign = errors.New(t.Foreign)
	}
	return f
}

// edition is a state of the templates of a Source. Which ones are included may depend on the values, so it has those that were read so far.
type edition struct {
	ID    record.ID               `json:"id"`
	Files map[string]templateFile `json:"files"` // by name; the map is replaced, never changed
}

func (e edition) version() record.Version { return record.Version{Write: e.ID} }

// agreesWith reports whether the edition has none of these files in another state.
func (e edition) agreesWith(files map[string]templateFile) bool {
	for name, f := range files {
		own, has := e.Files[name]
		same := bytes.Equal(own.Text, f.Text) && own.Mode == f.Mode && own.Foreign == f.Foreign
		if has && !same {
			return false
		}
	}
	return true
}

// editions are those of one Source. It is safe for concurrent use.
type editions struct {
	file string // empty: they are forgotten with the Source

	mu     sync.Mutex
	list   []edition // the one that was rendered last comes first
	needed record.ID // find was asked for it last, so it stays however many edits follow
}

// openEditions forgets what it cannot read. A refused edit is then tried again with each new text.
func openEditions(memory string) *editions {
	if memory == "" {
		return &editions{}
	}
	all := &editions{file: memory + ".editions"}
	f, err := readFile(all.file, maxEditionFile)
	if err == nil && json.Unmarshal([]byte(f.text), &all.list) != nil {
		all.list = nil
	}
	return all
}

// note returns the edition of the files that a rendering has read. After an error it is only kept in memory.
func (all *editions) note(files map[string]templateFile) (record.Version, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.IndexFunc(all.list, func(e edition) bool { return e.agreesWith(files) })
	now := edition{Files: maps.Clone(files)}
	if i < 0 {
		rand.Read(now.ID[:]) //nolint:errcheck // it never fails
	} else {
		now.ID = all.list[i].ID
		maps.Copy(now.Files, all.list[i].Files)
	}
	if i == 0 && len(now.Files) == len(all.list[0].Files) {
		return now.version(), nil
	}
	list := []edition{now}
	for _, e := range all.list {
		if e.ID != now.ID && (len(list) < maxEditions || e.ID == all.needed) {
			list = append(list, e)
		}
	}
	all.list = list
	return now.version(), all.save()
}

func (all *editions) save() error {
	if all.file == "" {
		return nil
	}
	text, err := json.Marshal(all.list)
	if err != nil {
		return fmt.Errorf("encode editions: %w", err)
	}
	return writePrivate(all.file, text)
}

// newest returns the edition that was rendered last; the zero one if there is none.
func (all *editions) newest() (none edition) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.list) == 0 {
		return none
	}
	return all.list[0]
}

// find returns the files of an edition; nil if it is not kept.
func (all *editions) find(v record.Version) map[string]templateFile {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.IndexFunc(all.list, func(e edition) bool { return e.version() == v })
	if i < 0 {
		return nil
	}
	if i > 0 {
		all.needed = all.list[i].ID
	}
	return all.list[i].Files
}

// editionOf returns the edition of a rendering; zero if it has failed, or its template is in the store.
func (s *Source) editionOf(r *rendering) record.Version {
	needless := s.o.Stored || (s.o.Once && !s.tracks.Load())
	switch {
	case r.err != nil, needless:
		return record.Version{}
	case r.failed != nil:
		return r.edition
	}
	v, err := s.editions.note(r.Used.sources)
	if err != nil {
		s.o.Log.Warn("cannot keep a copy of the template: after a restart, a refused edit may be tried again", "template", s.o.From, "error", err)
	}
	return v
}

// pinnedFile returns a template of the edition that a reader is to be rendered with; false if the present one counts.
func pinnedFile(r Reader, name string) (templateFile, bool) {
	earlier, _ := r.(earlierReader)
	f, pinned := earlier.templates[name]
	return f, pinned
}
