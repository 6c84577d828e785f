package template

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Pair is a value as templates see it.
type Pair struct {
	Path   string // as consul-template has it: below Template.Prefix, without a leading slash
	Key    string // the same, relative to what was listed
	Value  string
	Exists bool
}

// pathOf returns the path of the store for a key of the template, which may begin with a slash or not.
func (r *run) pathOf(key string) (string, error) {
	key, err := r.filledKey(key)
	if err != nil {
		return "", err
	}
	return pathBelow(r.root, key)
}

func pathBelow(root, key string) (string, error) {
	return record.CleanPrefix(record.Join(root, strings.Trim(key, "/")))
}

// keyOf undoes pathOf, without a leading slash.
func (r *run) keyOf(path string) string { return record.Relative(r.root, path) }

// get reads a value. It returns false if there is none.
func (r *run) get(key string) (Value, bool, error) {
	path, err := r.pathOf(key)
	if err == nil {
		err = r.checkKeysFor(path)
	}
	if err != nil || path == "/" || record.Reserved(path) || !r.sees(path) {
		return Value{Path: path}, false, err
	}
	v, there, err := r.from.Get(path)
	if err != nil {
		r.used.unread[path] = struct{}{}
		return v, false, r.readFailure(path, err)
	}
	v.Path = path
	if _, kept := r.used.kept[path]; there || !kept { // the text still has the version of its list
		r.used.versions[path] = v.Version
	}
	if !there {
		return v, false, r.checkSuffix(key, false)
	}
	r.used.withTexts = append(r.used.withTexts, []Value{v})
	r.used.noteTimely(v)
	return v, true, r.take(v)
}

// readFailure records that the store has refused a read or has not answered, and returns the error.
func (r *run) readFailure(path string, err error) error {
	r.readErr, r.used.readFailed = fmt.Errorf("read %s: %w", path, err), true
	return r.readErr
}

// exists is get for a function that shows nothing of the value, and so cannot expose a private one.
func (r *run) exists(key string, get func(string) (Value, bool, error)) (bool, error) {
	exposed, mode := r.used.privateValue, r.mode
	_, there, err := get(key)
	r.tested &= r.mode
	r.used.privateValue, r.mode = exposed, mode
	return there, err
}

// need reads a value without which there is nothing to render.
func (r *run) need(key string) (Value, error) {
	v, there, err := r.get(key)
	if there || err != nil {
		return v, err
	}
	if !r.sees(v.Path) {
		return v, fmt.Errorf("%s lies outside the template's keys: add it to them", v.Path)
	}
	if kept, inList := r.used.kept[v.Path]; inList {
		return kept, r.take(kept)
	}
	if lists, ok := r.from.(keeper); ok {
		if kept, inList := lists.keptInList(v.Path); inList {
			r.used.versions[v.Path] = kept.Version
			r.used.withTexts = append(r.used.withTexts, []Value{kept})
			return kept, r.take(kept)
		}
	}
	r.addMissing(v.Path)
	return v, nil
}

// addMissing records what is missing. The template continues, to name all of it.
func (r *run) addMissing(path string) {
	if !slices.Contains(r.missing, path) {
		r.missing = append(r.missing, path)
	}
}

// listStore is Reader.List. A safe list also gets the expired values that stay, see expired.go.
func (r *run) listStore(prefix string, texts, safe bool, fn func(Value) error) error {
	r.used.prefixes[prefix] = struct{}{}
	if safe {
		r.used.safeLists[prefix] = struct{}{}
	}
	if lists, ok := r.from.(keeper); ok {
		return lists.list(prefix, texts, safe, fn)
	}
	return r.from.List(prefix, texts, fn)
}

// list returns what lies at and below a prefix, in ascending order of the paths. Nothing lies below an empty text: it would come
// from a name that is not set, and show the whole store.
func (r *run) list(key string, texts, safe bool) (prefix string, values []Value, err error) {
	if key == "" {
		return "", nil, nil
	}
	prefix, err = r.pathOf(key)
	if err == nil {
		err = r.checkKeysFor(prefix)
	}
	if err != nil {
		return prefix, nil, err
	}
	add := func(v Value) error {
		if record.Reserved(v.Path) {
			return nil
		}
		if !safe {
			r.used.noteTimely(v)
		}
		if len(values) == cap(values) {
			values = slices.Grow(values, len(values)) // append would grow a long list by a quarter at a time
		}
		values = append(values, v)
		return r.takeListed(&values[len(values)-1], texts)
	}
	for _, part := range r.visibleIn(prefix) {
		err = r.listStore(part, texts, safe, add)
		if err != nil && !errors.Is(err, errTooLarge) {
			err = r.readFailure(part, err)
		}
		if err != nil {
			break
		}
	}
	if err == nil && len(values) == 0 {
		err = r.checkSuffix(key, true)
	}
	if texts {
		r.used.withTexts = append(r.used.withTexts, values)
	} else {
		r.used.withoutTexts = append(r.used.withoutTexts, values)
	}
	r.used.add(values)
	slices.SortFunc(values, func(a, b Value) int { return strings.Compare(a.Path, b.Path) })
	return prefix, values, err
}

// takeListed counts a value of a list. It may hide its text, see showsOnlyNames.
func (r *run) takeListed(listed *Value, texts bool) error {
	if r.hidesListed && filemode.Private(listed.Mode) {
		listed.Text, listed.Mode = hiddenText, 0
	}
	v := *listed
	if !texts {
		v.Mode = 0 // nothing of it can be in the file
	}
	if filemode.Private(v.Mode) {
		r.used.privateListed = v.Path
	}
	return r.takeContent(v)
}

// take counts a value that was read by its name.
func (r *run) take(v Value) error {
	if filemode.Private(v.Mode) {
		r.used.privateValue = v.Path
	}
	return r.takeContent(v)
}

// takeContent counts a value that was read or listed.
func (r *run) takeContent(v Value) error {
	if v.Mode != 0 {
		r.mode &= v.Mode
	}
	r.texts = append(r.texts, readText{v.Path, v.Text})
	return r.reads(len(v.Text))
}

// Used is what a rendering depends on.
type Used struct {
	versions map[string]record.Version // by path; zero: there was no value
	unread   map[string]struct{}       // paths whose read failed: whether they have a value is unknown
	prefixes map[string]struct{}       // everything at and below them
	files    map[string]stamp          // of this host
	sources  map[string]templateFile   // those of the files that were run as templates
	copied   []string                  // those whose content the template has read as data

	withTexts, withoutTexts [][]Value // the results of all reads
	readFailed              bool      // the store has refused one, or has not answered

	safeLists map[string]struct{} // the prefixes of safeLs and safeTree
	timely    map[string]struct{} // the paths with a TTL that were read in any other way

	emptyLists []EmptyList
	kept       map[string]Value          // their items, by path
	expelled   map[string]record.Version // their last items that must go although all safe lists are empty

	named mirror.Values // the paths and lists that the template names, reached or not, without versions; see named.go

	self string // the name of this host; empty: the template has not asked for it

	variables map[string]struct{} // those of the environment that are set, and that the template reads or names

	templates [sha256.Size]byte // see addTemplate
	texts     []string          // the same

	privateValue, privateFile string // the last private ones whose content was read, other than templates; empty: none
	privateListed             string // the same among listed values
	closedDir                 string // what makes privateFile private, unless its own mode does
	privateTemplate           string // the path of a stored template that is private

	unfinished string // a template among the files that was open for writing; empty: none
	unsettled  bool   // another one of them was, and had just changed
}

func newUsed() Used {
	return Used{
		versions: map[string]record.Version{}, prefixes: map[string]struct{}{}, files: map[string]stamp{}, sources: map[string]templateFile{},
		unread: map[string]struct{}{}, named: mirror.Values{}, variables: map[string]struct{}{},
		safeLists: map[string]struct{}{}, timely: map[string]struct{}{}, kept: map[string]Value{}, expelled: map[string]record.Version{},
	}
}

// noteTimely records that a value was read in a way that lets it expire on time.
func (u *Used) noteTimely(v Value) {
	if v.Expires {
		u.timely[v.Path] = struct{}{}
	}
}

func (u *Used) hasSafeList() bool { return len(u.safeLists) > 0 }

// onlyInSafeLists reports whether safeLs or safeTree have read a path with a TTL, and no other function has.
func (u *Used) onlyInSafeLists(path string) bool {
	_, timely := u.timely[path]
	return !timely && isBelow(path, u.safeLists)
}

// add records values that were listed.
func (u *Used) add(values []Value) {
	if len(values) > len(u.versions) { // to grow step by step would take longer than to fill it
		larger := make(map[string]record.Version, len(u.versions)+len(values))
		maps.Copy(larger, u.versions)
		u.versions = larger
	}
	for _, v := range values {
		u.versions[v.Path] = v.Version
	}
}

// lastReload returns the time of the latest value that was read and forces a reload; zero if none does.
func (u *Used) lastReload() (last record.HLC) {
	for _, values := range slices.Concat(u.withTexts, u.withoutTexts) {
		for _, v := range values {
			if v.Reload {
				last = max(last, v.Version.HLC)
			}
		}
	}
	return last
}

// read yields the values that were read, each as often as it was.
func (u *Used) read() iter.Seq[listedValue] {
	return func(yield func(listedValue) bool) {
		for i, values := range slices.Concat(u.withTexts, u.withoutTexts) {
			for _, v := range values {
				if !yield(listedValue{Value: v, hasText: i < len(u.withTexts)}) {
					return
				}
			}
		}
	}
}

// Version returns the version of a path that the rendering used, zero if there was none. It returns false if the rendering does
// not depend on the path.
func (u *Used) Version(path string) (record.Version, bool) {
	if v, known := u.versions[path]; known {
		return v, true
	}
	_, unread := u.unread[path]
	return record.Version{}, unread || u.listed(path)
}

// readAny reports whether a path or a list was read that does not count as unread.
func (u *Used) readAny() bool {
	for prefix := range u.prefixes {
		if _, unread := u.unread[prefix]; !unread {
			return true
		}
	}
	return len(u.versions) > 0
}

// listed reports whether the rendering has listed a prefix that covers a path.
func (u *Used) listed(path string) bool { return isBelow(path, u.prefixes) }

// isBelow reports whether one of some prefixes covers a path.
func isBelow(path string, prefixes map[string]struct{}) bool {
	for prefix := range record.Prefixes(path) {
		if _, ok := prefixes[prefix]; ok {
			return true
		}
	}
	return false
}

// paths returns all paths and prefixes in ascending order, without those below another one.
func (u *Used) paths() []string {
	all := slices.Collect(maps.Keys(u.prefixes))
	all = slices.AppendSeq(all, maps.Keys(u.unread))
	for path := range u.versions {
		if !u.listed(path) {
			all = append(all, path)
		}
	}
	return outermost(all)
}

// outermost sorts paths, and returns those that are below no other one.
func outermost(all []string) (paths []string) {
	slices.SortFunc(all, func(a, b string) int {
		return strings.Compare(strings.ReplaceAll(a, "/", "\x00"), strings.ReplaceAll(b, "/", "\x00"))
	})
	for _, path := range all {
		if len(paths) == 0 || !record.Covers(paths[len(paths)-1], path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// latest returns the clock reading of the latest of the used values.
func (u *Used) latest() (last record.HLC) {
	for _, v := range u.versions {
		last = max(last, v.HLC)
	}
	return last
}

// common returns the longest prefix that covers all paths; empty if there are none.
func common(paths []string) (prefix string) {
	for _, path := range paths {
		prefix = shared(prefix, path)
	}
	return prefix
}

// shared returns the longest prefix that covers both; an empty a counts as the same as b.
func shared(a, b string) string {
	for a != "" && !record.Covers(a, b) {
		a = above(a)
	}
	if a == "" {
		return b
	}
	return a
}

// above returns the prefix above a path, "/" at the top.
func above(path string) string {
	return path[:max(1, strings.LastIndexByte(path, '/'))]
}
