package template

import (
	"encoding/json"
	"os"
	"slices"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Beside the rendered file, four files of a Source have the texts of values: those of expiring, keptItems, superseded and placed. Each follows
// the text without being asked. An erasure reads them from the disk, since a write may have failed.

// unfinished follows the name of a file while package atomicfile writes it.
const unfinished = ".new"

// copyFiles returns the names of these files.
func (s *Source) copyFiles() []string {
	files := []string{s.expiring.file, s.emptied.file, s.superseded.file, s.placed.file}
	return slices.DeleteFunc(files, func(name string) bool { return name == "" })
}

// tidyCopies removes what a crash has left of them. Call it before the first rendering, when nothing writes them.
func (s *Source) tidyCopies() {
	if s.o.Once {
		return
	}
	for _, file := range s.copyFiles() {
		_ = os.Remove(file + unfinished) // Copies reports one that stays
	}
	if s.editions.file != "" {
		_ = os.Remove(s.editions.file + unfinished) // the next edit replaces one that stays
	}
	s.superseded.reread()
}

// Copies is called by the mirror with the texts that its file has or may get back. It returns the versions of the wanted paths that are
// in these texts, in the last rendering, or in a file of the Source. It blocks on the disk.
func (s *Source) Copies(texts []mirror.GoodText, wanted func(path string) bool) (found erasure.Copies) {
	uses := map[erasure.Use]bool{}
	add := func(path string, v record.Version) {
		use := erasure.Use{Path: path, Version: v}
		if wanted(path) && !uses[use] {
			uses[use] = true
			found.Uses = append(found.Uses, use)
		}
	}
	addAll := func(values mirror.Values) {
		for path, v := range values.Shown() {
			add(path, v)
		}
	}
	if s.renders.Load() > 0 { // it may have read a version that the store has erased since
		found.Leftovers = append(found.Leftovers, s.o.Path)
	}
	if last := s.latest(); last.err == nil {
		addAll(last.Used.versions)
	}
	for _, text := range texts {
		values, known := s.valuesOf(text)
		found.Unknown = found.Unknown || !known
		addAll(values)
	}
	if len(texts) > 0 { // a template that breaks is rendered from these again
		addAll(s.remembered())
	}
	saved := slices.Concat(readListed(s.superseded.file), readListed(s.expiring.file), readListed(s.emptied.file), readInputValues(s.placed.file))
	for _, v := range slices.Concat(s.superseded.all(), saved) {
		if !v.expelled {
			add(v.Path, v.Version)
		}
	}
	for _, file := range s.copyFiles() {
		if _, err := os.Lstat(file + unfinished); err == nil {
			found.Leftovers = append(found.Leftovers, file+unfinished)
		}
	}
	return found
}

// valuesOf returns what a text is made of. Only a mirror that can hold a change back records that. Others forget it at a restart, unless
// the present values give the same text.
func (s *Source) valuesOf(text mirror.GoodText) (values mirror.Values, known bool) {
	last := s.latest()
	switch {
	case text.MadeOf != "":
		return text.Values(), true
	case text.Version.IsZero():
		return nil, false
	case text.Version == last.file.Version:
		return last.Used.versions, true
	}
	if r := s.placed.offered(text.Version); r != nil {
		return r.Used.versions, true
	}
	if in := s.placed.now.Load(); in != nil && in.text == text.Version {
		return in.used, true
	}
	return nil, false
}

// readInputValues returns the values in the file of placed.
func readInputValues(file string) []listedValue {
	content, err := readFile(file, maxMemory)
	var all savedInputs
	if err != nil || json.Unmarshal([]byte(content.text), &all) != nil {
		return nil
	}
	return listedValuesOf(all.Values)
}
