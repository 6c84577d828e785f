package template

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// A safe list would rather be out of date than empty: its backends may still work while their renewals fail. So a list of safeLs or
// safeTree that has no value keeps its last items, and the rest of the text follows the store. If all safe lists are empty, the
// rendering fails instead, and the file stays as it is. But it must not stay with an item that is Expelled: then the text is made of the others.
//
// The last items are those of the last good text, so a backend that a check has refused is never among them. They keep their versions,
// and mirrors and waves see no change before they go. While they are kept they are saved, since the store drops expired values.
// A file without such a record may have any items, so an empty list keeps that whole file.

// listsSuffix follows Options.Lists in the name of the file with these items.
const listsSuffix = "-lists"

// Censor is a Store that knows which versions must not stay in a file.
type Censor interface {
	// Barred returns those of some versions, by path.
	Barred(ctx context.Context, versions map[string]record.Version) (map[string]Bar, error)
}

// Bar says how strictly a version is kept out of an empty list. Zero means that it may stay.
type Bar uint8

// The bars.
const (
	// NotKept is for a version that is void or taken back, or that this host may no longer read. No new text has it.
	NotKept Bar = iota + 1
	// Expelled is for a version that is erased, or whose author was removed. It leaves the file even if that has no item left.
	Expelled
)

// lastList is what has become of the last items of a list.
type lastList struct {
	kept     []Value // by path
	expelled []Value // only their paths and versions
}

// EmptyList is a safe list for which the store has no value.
type EmptyList struct {
	Prefix string   // with a last slash
	Kept   []string // the paths of the items that stay in the text
}

// EmptyLists returns those of the last text, in the order of the template. The caller must not change them.
func (s *Source) EmptyLists() []EmptyList {
	last := s.latest()
	if last.err != nil {
		return nil
	}
	return last.Used.emptyLists
}

// KeepsInEmptyList reports whether the last text has a path only because its list would be empty without it.
func (s *Source) KeepsInEmptyList(path string) bool {
	_, kept := s.latest().Used.kept[path]
	return kept
}

// keepLast returns the items of a safe list that has no value, and records them as read.
func (r *run) keepLast(prefix string, isItem func(Value) bool) (items []Value, err error) {
	var last lastList
	if lists, ok := r.from.(keeper); ok {
		last, err = lists.lastItems(r.ctx, prefix)
	}
	if err != nil {
		return nil, r.readFailure(prefix, err)
	}
	notInList := func(v Value) bool { return !isItem(v) || !r.sees(v.Path) }
	items = slices.DeleteFunc(last.kept, notInList)
	for _, v := range slices.DeleteFunc(last.expelled, notInList) {
		r.used.expelled[v.Path] = v.Version
	}
	list := EmptyList{Prefix: record.Join(prefix, "")}
	for i, v := range items {
		list.Kept = append(list.Kept, v.Path)
		r.used.kept[v.Path] = v
		if err := r.takeListed(&items[i], true); err != nil {
			return nil, err
		}
	}
	if !slices.ContainsFunc(r.used.emptyLists, func(l EmptyList) bool { return l.Prefix == list.Prefix }) {
		r.used.emptyLists = append(r.used.emptyLists, list)
	}
	r.used.withTexts = append(r.used.withTexts, items)
	r.used.add(items)
	return items, nil
}

// requireSafeItems ends a run. If no safe list had a value, all of them are missing, and the run has used none of their last items.
// That does not hold while one of those is expelled.
func (r *run) requireSafeItems() {
	if r.hasSafeItems {
		clear(r.used.expelled)
	}
	if r.hasSafeItems || len(r.used.expelled) > 0 {
		return
	}
	for _, list := range r.used.emptyLists {
		r.addMissing(list.Prefix)
	}
	for path := range r.used.kept {
		delete(r.used.versions, path)
	}
	clear(r.used.kept)
}

// checkRecorded returns an error that wraps a MissingError if a text would empty a list in a file of which the Source has no record.
func (s *Source) checkRecorded(used *Used) error {
	var unknown []string
	for _, list := range used.emptyLists {
		if len(list.Kept) == 0 {
			unknown = append(unknown, list.Prefix)
		}
	}
	if len(unknown) == 0 || s.o.Lists == "" {
		return nil
	}
	recorded := len(s.remembered()) > 0 || slices.ContainsFunc(s.emptied.all(), func(v listedValue) bool { return v.once })
	if recorded || stampOf(s.o.Path).size == 0 {
		return nil
	}
	return fmt.Errorf("%w, and no record of the last items: the file stays as it is until there is a value, or you remove it", &MissingError{unknown})
}

// mayKeep reports whether a value may stay in a list that would be empty without it. A secret or a grant has to expire on time.
func (s *Source) mayKeep(v Value) bool {
	return !v.Expires || (mayStay(v) && !s.o.Strict)
}

// lastItems returns the last values at and below a prefix.
func (s *Source) lastItems(ctx context.Context, prefix string) (last lastList, err error) {
	versions := s.lastVersions(prefix)
	if censor, ok := s.store.(Censor); ok && len(versions) > 0 {
		barred, err := censor.Barred(ctx, versions)
		if err != nil {
			return last, err
		}
		for path, v := range versions {
			if barred[path] == Expelled {
				last.expelled = append(last.expelled, Value{Path: path, Version: v})
			}
		}
		maps.DeleteFunc(versions, func(path string, _ record.Version) bool { return barred[path] != 0 })
	}
	values, err := s.contentsOf(ctx, versions)
	last.kept = s.keepable(values)
	return last, err
}

// keepable returns the values that may stay, by path.
func (s *Source) keepable(values []Value) []Value {
	values = slices.DeleteFunc(values, func(v Value) bool { return !s.mayKeep(v) })
	for i := range values {
		values[i].ExpiresAt, values[i].Renewed = time.Time{}, false // no lease ends them
	}
	slices.SortFunc(values, func(a, b Value) int { return strings.Compare(a.Path, b.Path) })
	return values
}

// lastVersions returns the versions that a list keeps already, or else those that it has in the last good text.
func (s *Source) lastVersions(prefix string) map[string]record.Version {
	versions := map[string]record.Version{}
	for _, v := range s.emptied.all() {
		if record.Covers(prefix, v.Path) {
			versions[v.Path] = v.Version
		}
	}
	if len(versions) > 0 {
		return versions
	}
	last := s.remembered()
	if good := s.goodText(); good.MadeOf != "" {
		last = good.Values()
	}
	for path, v := range last.Shown() {
		if record.Covers(prefix, path) {
			versions[path] = v
		}
	}
	return versions
}

// contentsOf returns the values of some versions, as far as the Source has copies, or the store has them in its history.
func (s *Source) contentsOf(ctx context.Context, versions map[string]record.Version) (values []Value, err error) {
	if len(versions) == 0 {
		return nil, nil
	}
	lacking := maps.Clone(versions)
	take := func(v Value) {
		if wanted, lacks := lacking[v.Path]; lacks && wanted == v.Version {
			values = append(values, v)
			delete(lacking, v.Path)
		}
	}
	for _, v := range slices.Concat(s.emptied.all(), s.expiring.all()) {
		if v.hasText {
			take(v.Value)
		}
	}
	for _, v := range s.superseded.all() {
		take(v.Value)
	}
	history, ok := s.store.(archive)
	if !ok || len(lacking) == 0 {
		return values, nil
	}
	err = history.Fetch(ctx, maps.Clone(lacking), func(f mirror.File, content io.Reader) error {
		text, err := io.ReadAll(io.LimitReader(content, MaxText+1))
		take(Value{Path: f.Path, Version: f.Version, Mode: f.Mode, Text: string(text), Expires: !f.Expires.IsZero()})
		return err
	})
	return values, err
}

// rememberItems saves what the empty lists of a text keep. It also saves the versions that were expelled: the text may not be in the file
// yet, so the next rendering has to make it again.
func (s *Source) rememberItems(items []Value, expelled map[string]record.Version) {
	values := make([]listedValue, 0, len(items)+len(expelled))
	for _, v := range items {
		v.ExpiresAt, v.Renewed = time.Time{}, false
		listed := listedValue{Value: v, hasText: true, once: s.o.Once}
		if isSecret(v) || !s.mayKeep(v) {
			listed.Text, listed.hasText = "", false
		}
		values = append(values, listed)
	}
	for path, v := range expelled {
		values = append(values, listedValue{Path: path, Version: v, expelled: true, once: s.o.Once})
	}
	if err := s.emptied.commit(sortListed(values)); err != nil {
		s.o.Log.Warn("cannot record the last items of the template's lists: an empty list may lose them at the next start",
			"template", s.o.From, "error", err)
	}
}

// safeItems returns all values in the safe lists of a rendering. With Options.Once, the next run has no other record of them.
func (u *Used) safeItems() []Value {
	items := map[string]Value{}
	for v := range u.read() {
		if v.hasText && isBelow(v.Path, u.safeLists) {
			items[v.Path] = v.Value
		}
	}
	return slices.Collect(maps.Values(items))
}

// keptItems has the items that empty lists keep. Of a secret, or one that must not stay, it has only the version. It is safe for concurrent use.
type keptItems struct {
	file string // empty: they are forgotten with the Source

	mu      sync.Mutex
	loaded  bool
	values  []listedValue // by path; never changed in place
	unsaved bool          // the file has others
}

func newKeptItems(name string) *keptItems {
	if name == "" {
		return &keptItems{}
	}
	return &keptItems{file: name + listsSuffix}
}

// all returns the items, by path. The first call reads the file.
func (e *keptItems) all() []listedValue {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.loaded {
		e.values, e.loaded = readListed(e.file), true
	}
	return e.values
}

// commit replaces the items, and saves them.
func (e *keptItems) commit(values []listedValue) (err error) {
	before := e.all()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.file != "" && (e.unsaved || !slices.Equal(values, before)) {
		err = saveListed(e.file, values)
	}
	e.values, e.unsaved = values, err != nil
	return err
}
