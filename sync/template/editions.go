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
	"sync/atomic"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// While an edit of a template is refused or cannot be rendered, backends still come and go. They belong into the last good text, which was made of files that
// the edit has replaced. So a Source keeps the last editions of those files. The edit itself waits like a value without a TTL.
// A template file may contain a secret, so an edition goes as soon as no text needs it.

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
	file  string                                           // empty: they are forgotten with the Source
	texts atomic.Pointer[func() ([]mirror.GoodText, bool)] // see FollowTexts

	mu      sync.Mutex
	list    []edition // the one that was rendered last comes first
	needed  record.ID // find was asked for it last, so it stays however many edits follow
	unsaved bool      // the last write of the file has failed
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

// isTidy reports whether keepOnly has nothing to do, whichever editions are needed.
func (all *editions) isTidy(withNewest bool) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return !all.unsaved && (len(all.list) == 0 || (len(all.list) == 1 && withNewest))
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

// keepOnly forgets the editions that are not among some. The newest one stays unless withNewest is false. It repeats a write that has
// failed, and returns only the first error of a series.
func (all *editions) keepOnly(needed []record.Version, withNewest bool) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	var list []edition
	for i, e := range all.list {
		if (i == 0 && withNewest) || slices.Contains(needed, e.version()) {
			list = append(list, e)
		}
	}
	repeats := all.unsaved
	if len(list) == len(all.list) && !repeats {
		return nil
	}
	all.list = list
	if err := all.save(); err != nil && !repeats {
		return err
	}
	return nil
}

func (all *editions) save() error {
	if all.file == "" {
		return nil
	}
	text, err := json.Marshal(all.list)
	if err != nil {
		return fmt.Errorf("encode editions: %w", err)
	}
	err = writePrivate(all.file, text)
	all.unsaved = err != nil
	return err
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

// FollowTexts is called by the mirror. The function returns the texts that its file has, is getting or may get back, and false while the
// mirror does not know them. Any goroutine may call it.
func (s *Source) FollowTexts(texts func() ([]mirror.GoodText, bool)) { s.editions.texts.Store(&texts) }

// dropEditions forgets the editions that neither those texts nor the next one are made of.
func (s *Source) dropEditions() {
	ask, withNewest := s.editions.texts.Load(), !s.o.Stored // a template in the store needs none, but it may have been a file before
	if ask == nil || s.editions.isTidy(withNewest) {
		return
	}
	texts, known := (*ask)()
	if !known {
		return
	}
	needed := []record.Version{s.inPlace().edition} // only a mirror that can hold a change back records the edition of a text
	for _, text := range texts {
		needed = append(needed, text.Values().Edition())
	}
	if err := s.editions.keepOnly(needed, withNewest); err != nil {
		s.o.Log.Warn("cannot remove earlier copies of the template", "template", s.o.From, "error", err)
	}
}

// pinnedFile returns a template of the edition that a reader is to be rendered with; false if the present one counts.
func pinnedFile(r Reader, name string) (templateFile, bool) {
	earlier, _ := r.(earlierReader)
	f, pinned := earlier.templates[name]
	return f, pinned
}
