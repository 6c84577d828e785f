package mirror

import (
	"encoding/json"
	"maps"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// The store has no modes for directories, so a published value follows the access that its file really has. Closing a directory narrows
// its values, and opening it undoes that. Only what this mirror has seen and done counts:
//   - A directory that was closed when the mirror first saw it takes nothing from a published value. Other hosts may serve that.
//   - A value opens only if this mirror has narrowed it, and nobody has written it since.
//
// So if the record is lost, no value changes.

// closedFile has a closedRecord. It is no part of the journal, because 0.10.0 refuses a journal with an unknown field.
const closedFile = ".closed"

type closedRecord struct {
	// Dirs says who could not enter a directory itself when its files were last compared. It lacks those that were open.
	Dirs map[string]filemode.Closed `json:"dirs"`
	// Bare has the modes that narrowed values get in open directories, by the version of their write and their index in it.
	Bare map[string]map[uint16]uint16 `json:"bare"`
}

// shelters follows the modes of the published directories. A nil one follows none.
type shelters struct {
	site
	saves bool // false in a preview

	closedRecord
	loaded  bool
	isNew   bool // there is no record yet, so no directory counts as just closed
	unsaved bool

	closing layout.Set // files whose values have yet to follow a directory that was closed

	// Of this pass, by directory.
	ways    map[string]way
	changed map[string]filemode.Closed // what Dirs is to have once the files below have followed
	absent  layout.Set                 // the mirror may make them
}

// way is the way from the root into a directory.
type way struct {
	closed  filemode.Closed // who is shut out
	closing bool            // some of them were not when the files were last compared
}

func newShelters(at site, saves bool) *shelters {
	return &shelters{site: at, saves: saves, closing: layout.Set{}, ways: map[string]way{}}
}

func (s *shelters) load() {
	if s.loaded {
		return
	}
	text, err := s.state.ReadFile(closedFile)
	s.loaded = true
	s.isNew = err != nil || json.Unmarshal(text, &s.closedRecord) != nil || s.Dirs == nil || s.Bare == nil
	if s.isNew {
		s.closedRecord = closedRecord{Dirs: map[string]filemode.Closed{}, Bare: map[string]map[uint16]uint16{}}
	}
}

// look returns who cannot enter a directory itself. One that cannot be looked at counts as closed.
func (s *shelters) look(dir string) (closed filemode.Closed, found bool) {
	mode, found := s.dir.files().DirAccess(dir)
	return closed.Enter(mode), found
}

// beginPass finds the changed directories above the marked paths, and marks all their files.
func (s *shelters) beginPass() {
	if s == nil {
		return
	}
	s.load()
	clear(s.ways)
	s.changed, s.absent = map[string]filemode.Closed{}, layout.Set{}
	above := layout.NewSet(".")
	for path := range s.todo.marked() {
		addParents(above, path)
	}
	for path := range s.closing {
		addParents(above, path)
	}
	clear(s.closing) // their directories count as changed, so they are looked at again
	changed := layout.Set{}
	for dir := range above {
		closed, found := s.look(dir)
		switch {
		case !found:
			s.absent[dir] = true
		case closed != s.Dirs[dir]:
			s.changed[dir], changed[dir] = closed, true
		}
	}
	if s.todo.isFull() {
		s.forgetAllBut(above)
	} else if len(changed) > 0 {
		s.j.EachFile(func(path string) {
			if changed["."] || changed.HasAncestorOf(path) {
				s.todo.mark(path)
			}
		})
	}
}

// addParents adds the directories above a path to a set that has the root.
func addParents(dirs layout.Set, path string) {
	for dir := layout.Parent(path); !dirs[dir]; dir = layout.Parent(dir) {
		dirs[dir] = true
	}
}

func (s *shelters) forgetAllBut(used layout.Set) {
	before := len(s.Dirs)
	maps.DeleteFunc(s.Dirs, func(dir string, _ filemode.Closed) bool { return !used[dir] })
	s.unsaved = s.unsaved || len(s.Dirs) < before
}

func (s *shelters) wayTo(dir string) way {
	w, known := s.ways[dir]
	if known {
		return w
	}
	if dir != "." {
		w = s.wayTo(layout.Parent(dir))
	}
	closed, found := s.look(dir)
	w.closed |= closed
	w.closing = w.closing || (found && !s.isNew && !s.absent[dir] && closed&^s.Dirs[dir] != 0)
	s.ways[dir] = w
	return w
}

// noteFile takes an item that has been examined, and sets Closed, Published, Closing and Bare.
func (s *shelters) noteFile(i *plan.Item) {
	if s == nil || i.Ignored || i.OnDisk.Kind != plan.Regular {
		return
	}
	s.load()
	w := s.wayTo(layout.Parent(i.Path))
	i.Published = isOwn(*i) && (i.HasDesired || i.Absence == plan.Withdrawn)
	i.Closed, i.Closing = w.closed, w.closing && i.Published
	if i.Published && filemode.Private(i.Desired.SourceMode) && s.dir.files().ShowsOnlyMask(i.Path, i.OnDisk.Mode) {
		i.Closed |= 0o070 // setfacl for one user must not open the value to a group
	}
	if bare, narrowed := s.bareOf(i.Base.Version); narrowed && !i.RemoteChange() {
		i.Bare = new(s.o.desiredOf(File{Version: i.Desired.Version, Mode: bare, Expires: i.Desired.Expires}))
	}
	if i.MustClose() && s.isPublisherOf(*i) {
		s.closing[i.Path] = true
	}
}

// isPublisherOf reports whether the mirror will write the value of an item whose mode has to change, if only after it has pulled it.
func (s *shelters) isPublisherOf(i plan.Item) bool {
	if s.o.Mode == ModeBoth {
		return i.HasDesired
	}
	return !i.HasDesired || !i.RemoteChange()
}

func (r closedRecord) bareOf(v record.Version) (mode uint16, narrowed bool) {
	if len(r.Bare) > 0 {
		mode, narrowed = r.Bare[writeOf(v)][v.Index]
	}
	return mode, narrowed
}

func writeOf(v record.Version) string {
	v.Index = 0
	return v.String()
}

// notePublished takes an edit that the source has now.
func (s *shelters) notePublished(e edit) {
	if s == nil {
		return
	}
	delete(s.closing, e.item.Path)
	s.unsaved = s.unsaved || e.item.Bare != nil
	if e.bare != e.stored {
		s.setBare(e.base.Version, e.bare)
		s.unsaved = true
	}
}

func (s *shelters) setBare(v record.Version, mode uint16) {
	write := writeOf(v)
	if s.Bare[write] == nil {
		s.Bare[write] = map[uint16]uint16{}
	}
	s.Bare[write][v.Index] = mode
}

// endPass records the directories whose files have followed them.
func (s *shelters) endPass() {
	if s == nil {
		return
	}
	unfinished := layout.Set{}
	for path := range s.closing {
		unfinished["."] = true
		addParents(unfinished, path)
	}
	for dir := range s.absent {
		if closed, made := s.look(dir); made {
			s.changed[dir] = closed
		}
	}
	for dir, closed := range s.changed {
		if unfinished[dir] {
			closed &= s.Dirs[dir]
		}
		s.unsaved = s.unsaved || closed != s.Dirs[dir]
		s.Dirs[dir] = closed
		if closed == 0 {
			delete(s.Dirs, dir)
		}
	}
	s.unsaved, s.isNew = s.unsaved || s.isNew, false
}

// save writes the record, without the versions that no file has any more. It also has to run after a pass that has failed.
func (s *shelters) save() {
	if s == nil || !s.saves || !s.unsaved || s.isNew {
		return
	}
	old := s.closedRecord
	s.Bare = map[string]map[uint16]uint16{}
	s.j.EachBase(func(_ string, b plan.Base) {
		if mode, narrowed := old.bareOf(b.Version); narrowed {
			s.setBare(b.Version, mode)
		}
	})
	text, _ := json.Marshal(s.closedRecord) // strings and numbers always have an encoding
	err := s.state.WriteFile(closedFile, text)
	s.unsaved = err != nil
	if err != nil {
		s.o.Log.Warn("cannot record which directories are closed, so after a restart their values may not follow them", "dir", s.o.Dir, "error", err)
	}
}
