package template

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// keepingReader adds to each safe list the candidates that the store lacks, and notes the values that the next rendering may have to add.
// Get is that of the store: a value that is read by its name vanishes on time.
type keepingReader struct {
	store      Reader
	candidates []listedValue // by path
	allSafe    bool          // Options.KeepsAll

	emptied  []listedValue // what the empty lists of the last rendering keep, by path
	findLast func(ctx context.Context, prefix string) (lastList, error)

	listed map[string]listedValue
	added  map[string]listedValue // of the candidates
	texts  map[string]string      // that Get has read
}

// keeping returns the reader for one rendering.
func (s *Source) keeping(store Reader, candidates []listedValue) *keepingReader {
	return &keepingReader{
		store: store, candidates: candidates, allSafe: s.o.KeepsAll, emptied: s.emptied.all(), findLast: s.lastItems,
		listed: map[string]listedValue{}, added: map[string]listedValue{}, texts: map[string]string{},
	}
}

// mayStay reports whether a value may outlast its expiry.
func mayStay(v Value) bool { return v.Expires && !isSecret(v) }

// isSecret reports whether the mode of a value keeps other users out.
func isSecret(v Value) bool { return filemode.Private(v.Mode) }

// Get implements Reader.
func (r *keepingReader) Get(path string) (Value, bool, error) {
	v, there, err := r.store.Get(path)
	if there && mayStay(v) {
		r.texts[path] = v.Text
	}
	return v, there, err
}

// List implements Reader.
func (r *keepingReader) List(prefix string, texts bool, fn func(Value) error) error {
	return r.list(prefix, texts, false, fn)
}

// candidatesIn yields the candidates at and below a prefix.
func (r *keepingReader) candidatesIn(prefix string) iter.Seq[listedValue] {
	return func(yield func(listedValue) bool) {
		first, _ := slices.BinarySearchFunc(r.candidates, prefix, comparePath)
		for _, c := range r.candidates[first:] {
			if !strings.HasPrefix(c.Path, prefix) || (record.Covers(prefix, c.Path) && !yield(c)) {
				return
			}
		}
	}
}

// wasSafe reports whether the last rendering had values of a prefix in a safe list.
func (r *keepingReader) wasSafe(prefix string) bool {
	for c := range r.candidatesIn(prefix) {
		if c.safe {
			return true
		}
	}
	return false
}

// list implements keeper.
func (r *keepingReader) list(prefix string, texts, safe bool, fn func(Value) error) error {
	safe = safe || r.allSafe
	missing := map[string]listedValue{}
	for c := range r.candidatesIn(prefix) {
		if safe && (c.hasText || !texts) {
			c.safe = true
			missing[c.Path] = c
		}
	}
	err := r.store.List(prefix, texts, func(v Value) error {
		delete(missing, v.Path)
		if mayStay(v) {
			r.noteListed(listedValue{Value: v, hasText: texts, safe: safe})
		}
		return fn(v)
	})
	if err != nil {
		return err
	}
	for path, c := range missing {
		r.listed[path], r.added[path] = c, c
		if !texts {
			c.Text = ""
		}
		if err := fn(c.Value); err != nil {
			return err
		}
	}
	return nil
}

// noteListed records a value that one or more lists have.
func (r *keepingReader) noteListed(v listedValue) {
	v.ExpiresAt, v.Renewed = time.Time{}, false // a renewal must not look like a change that has to be saved
	before := r.listed[v.Path]
	if before.hasText {
		v.Text, v.hasText = before.Text, true
	}
	v.safe = v.safe || before.safe
	r.listed[v.Path] = v
}

// keeper is a keepingReader, or a Reader on top of one.
type keeper interface {
	// list is Reader.List. Safe says that the template has asked for the list with safeLs or safeTree.
	list(prefix string, texts, safe bool, fn func(Value) error) error
	keptInList(path string) (Value, bool)
	// lastItems returns what a safe list keeps if it is empty.
	lastItems(ctx context.Context, prefix string) (lastList, error)
}

// lastItems implements keeper.
func (r *keepingReader) lastItems(ctx context.Context, prefix string) (lastList, error) {
	return r.findLast(ctx, prefix)
}

// keptInList returns a value that a list of this rendering has added. Templates list names and then need their values, above all
// those of confd. Without the value they would fail, and the whole file would stay as it is, with the value in it.
func (r *keepingReader) keptInList(path string) (Value, bool) {
	v, added := r.added[path]
	return v.Value, added && v.hasText
}

// result returns all values with a TTL that were listed, and those of them that were added, by path.
func (r *keepingReader) result() (listed, added []listedValue) {
	for path, v := range r.listed {
		if text, read := r.texts[path]; read {
			v.Text, v.hasText = text, true
		}
		listed = append(listed, v)
	}
	return sortListed(listed), sortListed(slices.Collect(maps.Values(r.added)))
}

func comparePath(v listedValue, path string) int { return strings.Compare(v.Path, path) }

func sortListed(values []listedValue) []listedValue {
	slices.SortFunc(values, func(a, b listedValue) int { return comparePath(a, b.Path) })
	return values
}

func findListed(values []listedValue, path string) (listedValue, bool) {
	i, found := slices.BinarySearchFunc(values, path, comparePath)
	if !found {
		return listedValue{}, false
	}
	return values[i], true
}
