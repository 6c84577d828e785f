package template

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"syncagent/internal/record"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror"
)

// A list that lacks a value reads like one from which it was deleted. So a Source remembers the versions that the last text was
// made of, also over restarts, and holds the file while the store may only be behind, or may not be read any more.
//
// The file of Options.Memory is a series of JSON objects with the keys of mirror.Values. The first has all of them, and each later one the
// changes of a rendering, with an empty version for a key that is gone. So a change costs one short append and one sync, however long the list.

const (
	maxMemory = 256 << 20 // bytes of the file: twice maxValues paths with their versions
	// minAppended is how many changes may follow the first object, or as many as that has values. Then the file is written anew.
	minAppended = 100
	// noValue stands for the zero version: the text depends on a path that had no value, or on a list. Earlier releases skip it.
	noValue = "none"
)

// memory is what a text was made of, and the state of its file.
type memory struct {
	versions mirror.Values // never changed; nil: the file was not read yet
	unsaved  bool          // the file has other versions
	room     int           // changes that may be appended; 0 after a start, since a crash may have torn the end
}

// errHeld is wrapped when a text would lack a value that nobody deleted.
var errHeld = errors.New("the file stays as it is")

// remembered returns the versions in the last text. Nobody may change the map.
func (s *Source) remembered() mirror.Values {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.memory.versions == nil {
		s.memory.versions = remembered(s.o.Memory)
	}
	return s.memory.versions
}

// LastValues returns the values in the last text that could be rendered. Nobody may change the map.
func (s *Source) LastValues() mirror.Values { return s.remembered() }

// checkMissing returns an error that wraps errHeld if a text lacks values that the last one had, though nobody deleted them. Otherwise it
// remembers those that this one has.
func (s *Source) checkMissing(ctx context.Context, used *Used) error {
	none, values := !hasVersion(s.remembered()), used.values()
	s.mu.Lock()
	first := none && !s.accepted
	if s.accepted {
		s.memory, s.accepted = memory{versions: mirror.Values{}, unsaved: true}, false
	}
	m := s.memory
	s.mu.Unlock()
	if first {
		if err := s.checkArrived(ctx, used); err != nil {
			return err
		}
	}
	changes, ask := changesOf(m.versions, values), map[string]record.Version{}
	for path := range changes {
		if now, uses := used.Version(path); uses && m.versions[path].Compare(now) > 0 {
			ask[path] = m.versions[path]
		}
	}
	if err := s.checkAbsences(ctx, ask); err != nil {
		return err
	}
	m.versions = values
	if err := m.save(s.o.Memory, changes); err != nil { // the versions in the old file are nearly as good
		s.o.Log.Warn("cannot record which values the template used", "template", s.o.From, "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory = m
	return nil
}

func hasVersion(values mirror.Values) bool {
	for _, v := range values {
		if !v.IsZero() {
			return true
		}
	}
	return false
}

// checkArrived returns an error that wraps errHeld if the first text would replace a file with content, and takes a value that is on its
// way for none. That file may have the value.
func (s *Source) checkArrived(ctx context.Context, used *Used) error {
	if s.o.Once || stampOf(s.o.Path).size == 0 {
		return nil
	}
	if err := s.checkListsArrived(ctx, used); err != nil {
		return err
	}
	absent := maps.Clone(used.versions)
	maps.DeleteFunc(absent, func(_ string, v record.Version) bool { return !v.IsZero() })
	if len(absent) == 0 {
		return nil
	}
	absences, err := s.store.Absences(ctx, absent)
	if err != nil {
		return fmt.Errorf("ask for what is missing: %w", err)
	}
	for _, path := range slices.Sorted(maps.Keys(absences)) {
		if absences[path] == mirror.Late {
			return fmt.Errorf("%s: its value has not arrived on this host: %w until it has", path, errHeld)
		}
	}
	return nil
}

// checkListsArrived returns an error that wraps errHeld if a list of the rendering lacks values that are on their way.
func (s *Source) checkListsArrived(ctx context.Context, used *Used) error {
	store, knows := s.store.(Awaiter)
	if !knows {
		return nil
	}
	for _, prefix := range used.paths() {
		if !used.listed(prefix) {
			continue
		}
		awaits, err := store.Awaits(ctx, prefix)
		if err != nil {
			return fmt.Errorf("ask for what %s lacks: %w", prefix, err)
		}
		if awaits {
			return fmt.Errorf("%s: some of its values have not arrived on this host: %w until they have", prefix, errHeld)
		}
	}
	return nil
}

// checkEmptied returns an error that wraps errHeld if a template file without a single byte would empty its destination: a copy that
// failed leaves such a file.
func (s *Source) checkEmptied(next *rendering) error {
	template, isFile := next.Used.files[s.o.From]
	if !isFile || template.size > 0 || len(next.Text) > 0 || s.o.Once || stampOf(s.o.Path).size == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	emptyAlready := !s.last.at.IsZero() && s.last.failure() == nil && len(s.last.Text) == 0
	if s.accepted || emptyAlready {
		return nil
	}
	return fmt.Errorf("the template %s is empty: %w until it has a text, or somebody confirms it", s.o.From, errHeld)
}

// changesOf returns the versions of now that differ from those before, and zero for the paths that it lacks.
func changesOf(before, now map[string]record.Version) map[string]record.Version {
	changes, both := map[string]record.Version{}, 0
	for path, v := range now {
		old, there := before[path]
		if there {
			both++
		}
		if !there || old != v {
			changes[path] = v
		}
	}
	if both == len(before) {
		return changes
	}
	for path := range before {
		if _, there := now[path]; !there {
			changes[path] = record.Version{}
		}
	}
	return changes
}

// checkAbsences returns an error that wraps errHeld if one of these versions is not shown, though nobody deleted it.
func (s *Source) checkAbsences(ctx context.Context, versions map[string]record.Version) error {
	if len(versions) == 0 {
		return nil
	}
	absences, err := s.store.Absences(ctx, versions)
	if err != nil {
		return fmt.Errorf("ask for what is gone: %w", err)
	}
	for _, path := range slices.Sorted(maps.Keys(absences)) { // so that each retry says the same
		switch absences[path] {
		case mirror.Withdrawn:
			return fmt.Errorf("%s: %w: %w", path, errWithdrawn, errHeld)
		case mirror.Late:
			return fmt.Errorf("%s: the store does not know of the version that is in the file: %w until that has caught up", path, errHeld)
		}
	}
	return nil
}

// Accept lets the file go on without the values for which it is held, and reports whether it is held. Watch renders it again at once.
func (s *Source) Accept() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted = s.last.isHeld()
	if s.accepted {
		s.expiring.released.Notify() // a secret must not wait for the next retry
	}
	return s.accepted
}

// IsHeld reports what Accept would, and changes nothing.
func (s *Source) IsHeld() bool { return s.latest().isHeld() }

func (r *rendering) isHeld() bool {
	return errors.Is(r.err, errHeld) || errors.Is(r.failure(), errHeld)
}

// MemoryFile returns the name for Options.Memory in a directory that the files of several templates share.
func MemoryFile(dir, destination string) string {
	return atomicfile.StatePath(dir, destination, ".used")
}

// save makes the file, if there is one, have the versions. Changes are those since the last call.
func (m *memory) save(file string, changes map[string]record.Version) error {
	if file == "" || len(changes) == 0 && !m.unsaved {
		return nil
	}
	if !m.unsaved && len(changes) <= m.room && rememberChanges(file, objectOf(changes, m.versions)) == nil { // else the whole file repairs it, or fails too
		m.room -= len(changes)
		return nil
	}
	err := remember(file, m.versions)
	m.unsaved, m.room = err != nil, max(len(m.versions), minAppended)
	return err
}

// remembered reads the file up to its first flaw. What cannot be read is forgotten: it matters only if the store was lost, too.
func remembered(file string) mirror.Values {
	versions := mirror.Values{}
	f, err := readFile(file, maxMemory)
	if err != nil {
		return versions
	}
	for objects := json.NewDecoder(strings.NewReader(f.text)); ; {
		var texts map[string]string
		if objects.Decode(&texts) != nil {
			return versions
		}
		for path, text := range texts {
			delete(versions, path)
			if v, _, err := record.ParseVersion(text); err == nil || text == noValue {
				versions[path] = v
			}
		}
	}
}

// quoteInJSON escapes a path, which is valid UTF-8 without control characters.
var quoteInJSON = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// objectOf returns the object of the file that has these keys, without the sorting and copying of json.Marshal.
func objectOf(keys, versions mirror.Values) []byte {
	const usualLine = 128 // bytes
	b := append(make([]byte, 0, usualLine*len(keys)), '{')
	for path := range keys {
		var text string
		switch v, there := versions[path]; {
		case !v.IsZero():
			text = v.String()
		case there:
			text = noValue
		}
		for _, part := range [...]string{`"`, quoteInJSON.Replace(path), `":"`, text, `",`} {
			b = append(b, part...)
		}
	}
	return append(bytes.TrimSuffix(b, []byte(",")), "}\n"...)
}

// remember writes the file anew.
func remember(file string, versions map[string]record.Version) error {
	return writePrivate(file, objectOf(versions, versions))
}

// writePrivate replaces a file, which only this user may read.
func writePrivate(file string, text []byte) error {
	if err := safepath.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	dir, err := safepath.OpenRoot(filepath.Dir(file))
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.WriteIn(dir, filepath.Base(file), text, 0o600), dir.Close())
}

// rememberChanges appends to the file. The directory needs no sync: remember has made the name durable.
func rememberChanges(file string, object []byte) error {
	dir, err := safepath.OpenRoot(filepath.Dir(file))
	if err != nil {
		return err
	}
	defer dir.Close()                                                                          //nolint:errcheck // opened for reading
	f, err := dir.OpenFile(filepath.Base(file), os.O_WRONLY|os.O_APPEND|syscall.O_NONBLOCK, 0) // a pipe must not block
	if err != nil {
		return err
	}
	_, err = f.Write(object)
	return errors.Join(err, f.Sync(), f.Close())
}
