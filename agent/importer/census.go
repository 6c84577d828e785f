package importer

import (
	"cmp"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode"

	"syncagent/agent/batch"
	"syncagent/internal/record"
)

// shift is how the names of an input differ from those of the same files in the store.
type shift struct {
	dir     string // leading directories
	added   bool   // the input has them, and the store does not; otherwise the reverse
	twice   bool   // most of the files are stored at both depths, so names cannot tell which one is right
	several bool   // other directories fit as well, so a message must not advise dir
}

// isMistake reports whether the shift is a reason to refuse an import. Regular jobs remove a subdirectory that repeats its parent, such
// as the preview of a site. The receiver may be nil.
func (s *shift) isMistake() bool { return s != nil && (s.added || !s.twice) }

// census relates the names of an input to the paths that --delete covers.
type census struct {
	prefix string
	stored map[[16]byte]bool // the hashes of the paths that the store had at the start; true: the input has it, too
	kept   int               // how many of them are true
	names  batch.Spool       // of the input
}

// add notes a path of the input.
func (c *census) add(path string) {
	if len(c.stored) == 0 {
		return
	}
	c.names.Add(record.Relative(c.prefix, path))
	if c.lacks(path) {
		c.stored[hashOf(path)] = true
		c.kept++
	}
}

// lacks reports whether the store had a path at the start, and the input has not had it so far.
func (c *census) lacks(path string) bool {
	inInput, stored := c.stored[hashOf(path)]
	return stored && !inInput
}

// mayBeShifted is a quick test before findShift. Each path that goes has at most one copy.
func (c *census) mayBeShifted() bool {
	lacked := len(c.stored) - c.kept
	return lacked > 1 && 2*lacked > c.kept
}

// findShift returns the shift by which the input is the stored tree at another depth, or nil. That takes three things: several paths
// are gone, the input has most of them with this shift, and they are most of the prefix without their copies, which an earlier import
// of the same input may have stored.
//
// A prefix that is too short removes any number of siblings, so it has its own test: nothing is kept, and most of the input is stored
// below one subdirectory.
func (c *census) findShift(gone []string) (*shift, error) {
	if len(gone) < 2 || !c.mayBeShifted() {
		return nil, nil
	}
	matches, inputs, err := c.match(gone)
	if err != nil {
		return nil, err
	}
	var found []shift
	for s, m := range matches {
		wholeTree := 2*m.moved > len(gone) && 2*len(gone) > len(c.stored)-m.copies
		shortPrefix := !s.added && c.kept == 0 && m.names > 1 && 2*m.names > inputs
		if wholeTree || shortPrefix {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return nil, nil
	}
	best := slices.MinFunc(found, func(a, b shift) int {
		return cmp.Or(matches[b].names-matches[a].names, len(a.dir)-len(b.dir), strings.Compare(a.dir, b.dir))
	})
	best.twice = 2*matches[best].copies > matches[best].moved
	best.several = len(found) > 1
	return &best, nil
}

// matched counts the paths that are gone, and that one shift finds in the input.
type matched struct {
	inputs int // the names of the input that fit
	names  int // found under their own name
	moved  int // those, and all others of a vanished directory that is found: a build renames its files, but not its directories
	copies int // of moved, those whose counterpart in the input is stored already
}

// match returns what each shift finds, and the number of names in the input. A stream may repeat a name; one that is stored or matches
// counts once. Remembering the others would take memory for the whole stream.
func (c *census) match(gone []string) (matches map[shift]matched, inputs int, err error) {
	whole := map[string]bool{}
	shortened := map[string][]shift{} // by what is left of a name
	for _, path := range gone {
		name := record.Relative(c.prefix, path)
		whole[name] = true
		for dir, rest := range splits(name) {
			if !isKubeletDated(dir) { // nobody can have meant that prefix
				shortened[rest] = append(shortened[rest], shift{dir: dir})
			}
		}
	}
	vanished, err := c.vanishedDirs(whole)
	if err != nil {
		return nil, 0, err
	}
	parts := tally{}
	counted := map[[16]byte]bool{}
	err = c.names.Each(func(name string) error {
		hash := hashOf(record.Join(c.prefix, name))
		if counted[hash] {
			return nil
		}
		inputs++
		stored := c.stored[hash]
		remember := stored || len(shortened[name]) > 0
		for _, s := range shortened[name] {
			parts.add(part{shift: s}, true, stored)
		}
		for dir, rest := range splits(name) {
			if whole[rest] || vanished[topOf(rest)] > 0 {
				parts.add(part{shift{dir: dir, added: true}, topOf(rest)}, whole[rest], stored)
			}
			remember = remember || whole[rest]
		}
		if remember {
			counted[hash] = true
		}
		return nil
	})
	return parts.byShift(vanished), inputs, err
}

// part is a shift, as far as it concerns one top directory of the store. Top is empty where that does not matter.
type part struct {
	shift
	top string
}

// tally counts the names of an input that fit each part.
type tally map[part]matched

func (t tally) add(p part, sameName, stored bool) {
	m := t[p]
	m.inputs++
	if sameName {
		m.names++
	}
	if stored {
		m.copies++
	}
	t[p] = m
}

// byShift adds up the parts of each shift. A vanished directory has moved as a whole. But a deeper directory that is stored already
// may only share its name, as docs/img/ does with img/, so it accounts for no more files than it has.
func (t tally) byShift(vanished map[string]int) map[shift]matched {
	sums := map[shift]matched{}
	for p, m := range t {
		moved := max(m.names, vanished[p.top])
		if m.copies > 0 {
			moved = min(moved, m.inputs)
		}
		sum := sums[p.shift]
		sum.names += m.names
		sum.moved += moved
		sum.copies += min(m.copies, moved)
		sums[p.shift] = sum
	}
	return sums
}

// vanishedDirs returns how many names are gone from each top directory that the input lacks. A directory has a successor, and has not
// vanished, if the input has most of its files at the same depth, or a top directory that differs only in its digits: v2/ may contain
// a v1/, and the dumps of 01/31/ are followed by 02/01/.
func (c *census) vanishedDirs(gone map[string]bool) (map[string]int, error) {
	type place struct {
		depth int
		file  string
	}
	placeOf := func(name string) place { return place{strings.Count(name, "/"), path.Base(name)} }
	vanished := map[string]int{}
	vacant := map[place]bool{}
	ended := map[string]bool{} // by seriesOf
	for name := range gone {
		vanished[topOf(name)]++
		vacant[placeOf(name)] = true
		ended[seriesOf(name)] = true
	}
	delete(vanished, "")
	err := c.names.Each(func(name string) error {
		delete(ended, seriesOf(name))
		delete(vacant, placeOf(name))
		return nil
	})
	succeeded := map[string]int{}
	for name := range gone {
		if !vacant[placeOf(name)] {
			succeeded[topOf(name)]++
		}
	}
	maps.DeleteFunc(vanished, func(top string, names int) bool { return !ended[seriesOf(top)] || 2*succeeded[top] > names })
	return vanished, err
}

// topOf returns the first directory of a name with its slash, or "" if it has none.
func topOf(name string) string { return name[:strings.IndexByte(name, '/')+1] }

// seriesOf returns the top directory of a name without its digits.
func seriesOf(name string) string {
	return strings.Join(strings.FieldsFunc(topOf(name), unicode.IsDigit), "")
}

// splits yields the two sides of each slash in a name.
func splits(name string) iter.Seq2[string, string] {
	return func(yield func(dir, rest string) bool) {
		for at := range len(name) {
			if name[at] == '/' && !yield(name[:at], name[at+1:]) {
				return
			}
		}
	}
}
