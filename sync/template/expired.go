package template

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

// A backend that renews a value seems dead to a host that is cut off from it. So a value that was renewed stays in the safe lists of a
// template after its expiry, for as long as Options.Keep says so. Safe are the lists of safeLs and safeTree, or with Options.KeepsAll
// every list. The store has dropped the value's text by then:
//
//  1. A rendering notes the values with a TTL in its safe lists, and they are saved beside Options.Memory.
//  2. The next rendering adds those of them that the store does not list any more, see keepingReader.
//  3. Keep is asked about these. If it lets some go, the template is rendered again without them.
//  4. While values are kept, Watch repeats the question.
//
// A kept value has the version that it had, so mirrors and waves see no change before it goes.

const (
	// keptQuietly is how long a value may be kept without a report: an ordinary expiry waits for the answers of other hosts, too.
	keptQuietly = 5 * time.Second
	// askKeepMin and askKeepMax bound the growing pauses between the questions of Watch.
	askKeepMin = 25 * time.Millisecond
	askKeepMax = time.Second
)

// Listed is a value with a TTL that the last text has listed.
type Listed struct {
	Path    string
	Version record.Version
	Renewed time.Time // when a renewal was last seen; zero: not known
}

// KeepRule decides which expired values stay in a list.
type KeepRule interface {
	// Kept is asked about values with a TTL that the last text has listed, and the store does not. It returns those that stay.
	Kept(ctx context.Context, missing []Listed) ([]Kept, error)
}

// Kept is a value that has expired and stays.
type Kept struct {
	Path    string
	Renewed time.Time // as far as the agent knows
	Members int       // that the host was in touch with then
	Heard   int       // of these, since the expiry
}

// listedValue is what is needed to list a value again.
type listedValue struct {
	Value
	hasText bool // the template has read it, and not only its name
	safe    bool // it is in a safe list
	// resumed says that it renews the version that was listed before it. The agent starts anew with a renewal that arrives after the expiry.
	resumed bool
	until   time.Time // when a value of superseded expires; zero: never, or not known
	// expelled says that keptItems has the version only to keep it out of the text.
	expelled bool
	// once says that keptItems has it from a run with Options.Once, which saves the items of all safe lists, not only of the empty ones.
	once bool
}

// expiring has the values with a TTL in the safe lists of the last text. It is safe for concurrent use.
type expiring struct {
	file     string       // empty: they are forgotten with the Source
	released pause.Signal // somebody has confirmed that the kept values go

	mu      sync.Mutex
	loaded  bool
	values  []listedValue // by path; never changed in place
	unsaved bool          // the file has others
	renewed map[string]time.Time
	kept    map[string]keptValue // by the last answer
}

type keptValue struct {
	Kept
	since time.Time
}

func newExpiring(memory string) *expiring {
	e := &expiring{released: pause.NewSignal(), renewed: map[string]time.Time{}}
	if memory != "" {
		e.file = memory + "-ttl"
	}
	return e
}

// all returns the values of the last text.
func (e *expiring) all() []listedValue {
	e.mu.Lock()
	loaded := e.loaded
	e.mu.Unlock()
	var saved []listedValue
	if !loaded {
		saved = readListed(e.file) // without the lock: a status must not wait for the disk
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.loaded {
		e.values, e.loaded = saved, true
	}
	return e.values
}

// stillKept returns the values that stay by the last answer.
func (e *expiring) stillKept() []listedValue {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(e.values), func(v listedValue) bool { return !e.keeps(v.Path) })
}

func (e *expiring) keeps(path string) bool {
	_, kept := e.kept[path]
	return kept
}

func (e *expiring) noteRenewal(path string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, listed := findListed(e.values, path); listed {
		e.renewed[path] = time.Now()
	}
}

// question returns what to ask Options.Keep about some values.
func (e *expiring) question(values []listedValue) []Listed {
	e.mu.Lock()
	defer e.mu.Unlock()
	asked := make([]Listed, len(values))
	for i, v := range values {
		asked[i] = Listed{Path: v.Path, Version: v.Version, Renewed: e.renewed[v.Path]}
		if v.resumed && asked[i].Renewed.IsZero() {
			asked[i].Renewed = v.Version.HLC.Time()
		}
	}
	return asked
}

// noteAnswer takes the answer about the values that a text has added, and returns the paths of those that go.
func (e *expiring) noteAnswer(added []listedValue, answer []Kept) (gone map[string]bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now, kept := time.Now(), make(map[string]keptValue, len(answer))
	for _, k := range answer {
		if _, listed := findListed(e.values, k.Path); !listed { // it was released meanwhile
			continue
		}
		since := now
		if e.keeps(k.Path) {
			since = e.kept[k.Path].since
		}
		kept[k.Path] = keptValue{k, since}
		if e.renewed[k.Path].IsZero() { // later answers may be about renewals that arrive after their expiry
			e.renewed[k.Path] = k.Renewed
		}
	}
	e.kept, gone = kept, map[string]bool{}
	for _, v := range added {
		if !e.keeps(v.Path) {
			gone[v.Path] = true
		}
	}
	return gone
}

// commit takes the values of a new text, and saves them. Lifetimes are those of the values that these replace.
func (e *expiring) commit(values []listedValue, lifetimes map[string]mirror.Lifetime) error {
	e.mu.Lock()
	renewed := make(map[string]time.Time, len(e.renewed))
	for i := range values {
		v := &values[i]
		old, _ := findListed(e.values, v.Path)
		switch v.Version {
		case old.Version:
			v.resumed, renewed[v.Path] = old.resumed, e.renewed[v.Path]
		case lifetimes[v.Path].RenewedAs:
			v.resumed, renewed[v.Path] = true, time.Now()
		}
	}
	same := !e.unsaved && slices.Equal(values, e.values)
	e.values, e.renewed = values, renewed
	e.mu.Unlock()
	if same || e.file == "" {
		return nil
	}
	err := saveListed(e.file, values)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unsaved = err != nil
	return err
}

// release lets all kept values go, and returns their number.
func (e *expiring) release() int {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := len(e.kept)
	if n == 0 {
		return 0
	}
	e.values = slices.DeleteFunc(slices.Clone(e.values), func(v listedValue) bool { return e.keeps(v.Path) })
	e.kept, e.unsaved = nil, true
	e.released.Notify()
	return n
}

// Kept returns the values that have stayed in the text for some seconds after their expiry, by path.
func (s *Source) Kept() (values []Kept) {
	e := s.expiring
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(e.kept)) {
		if k := e.kept[path]; time.Since(k.since) >= keptQuietly {
			values = append(values, k.Kept)
		}
	}
	return values
}

// Release lets the values go that stay after their expiry, and returns their number. Watch renders the text anew.
func (s *Source) Release() int { return s.expiring.release() }

// viewKeeping is view with the expired values that stay.
func (s *Source) viewKeeping(ctx context.Context) (*rendering, error) {
	var candidates []listedValue
	if s.o.Keep != nil {
		candidates = s.expiring.all()
	}
	for { // each round has fewer candidates
		next, err := s.view(ctx, candidates)
		if err != nil {
			return nil, err
		}
		gone, err := s.askKeep(ctx, next.added)
		if err != nil || len(gone) == 0 {
			return next, err
		}
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(v listedValue) bool { return gone[v.Path] })
	}
}

// askKeep returns which of the values that a text has added must go.
func (s *Source) askKeep(ctx context.Context, added []listedValue) (gone map[string]bool, err error) {
	var answer []Kept
	if len(added) > 0 {
		answer, err = s.o.Keep.Kept(ctx, s.expiring.question(added))
	}
	if err != nil {
		return nil, fmt.Errorf("ask whether expired values leave %s: %w", s.o.Path, err)
	}
	return s.expiring.noteAnswer(added, answer), nil
}

// rememberListed notes the values with a TTL in the safe lists of a text that may go live. Without Options.Keep it removes what an
// earlier run has saved. Its error says that the store cannot be read.
func (s *Source) rememberListed(ctx context.Context, listed []listedValue) error {
	if s.o.Once {
		return nil
	}
	listed = slices.DeleteFunc(slices.Clone(listed), func(v listedValue) bool { return !v.safe || s.o.Keep == nil })
	replaced := map[string]record.Version{}
	for _, old := range s.expiring.all() {
		if v, ok := findListed(listed, old.Path); ok && v.Version != old.Version {
			replaced[old.Path] = old.Version
		}
	}
	lifetimes, err := s.Lifetimes(ctx, replaced)
	if err != nil {
		return fmt.Errorf("ask which values of %s are renewed: %w", s.o.Path, err)
	}
	if err := s.expiring.commit(listed, lifetimes); err != nil {
		s.o.Log.Warn("cannot record the values with a TTL that the template lists: after a restart they leave it at their expiry",
			"template", s.o.From, "error", err)
	}
	return nil
}

// savedValue is a listedValue in the file.
type savedValue struct {
	Path    string `json:"path"`
	Version string `json:"version"`
	Mode    uint16 `json:"mode,omitempty"`
	Text    []byte `json:"text,omitempty"`
	HasText bool   `json:"has_text,omitempty"`
	Safe    bool   `json:"safe,omitempty"`
	Resumed bool   `json:"resumed,omitempty"`

	Lasts bool      `json:"lasts,omitempty"` // it has no TTL
	Until time.Time `json:"until,omitzero"`

	Expelled bool `json:"expelled,omitempty"`
	Once     bool `json:"once,omitempty"`
}

func savedValueOf(v listedValue) savedValue {
	return savedValue{
		Path: v.Path, Version: v.Version.String(), Mode: v.Mode, Text: []byte(v.Text),
		HasText: v.hasText, Safe: v.safe, Resumed: v.resumed, Lasts: !v.Expires, Until: v.until, Expelled: v.expelled, Once: v.once,
	}
}

func saveListed(file string, values []listedValue) error {
	if len(values) == 0 {
		if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	saved := make([]savedValue, len(values))
	for i, v := range values {
		saved[i] = savedValueOf(v)
	}
	text, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return writePrivate(file, text)
}

// readListed returns nothing if the file cannot be read: the values then expire on time.
func readListed(file string) []listedValue {
	content, err := readFile(file, maxMemory)
	var saved []savedValue
	if err != nil || json.Unmarshal([]byte(content.text), &saved) != nil {
		return nil
	}
	return listedValuesOf(saved)
}

func listedValuesOf(saved []savedValue) (values []listedValue) {
	for _, s := range saved {
		version, _, err := record.ParseVersion(s.Version)
		if err == nil && record.CheckPath(s.Path) == nil {
			v := Value{Path: s.Path, Version: version, Mode: s.Mode, Text: string(s.Text), Expires: !s.Lasts}
			values = append(values, listedValue{
				Value: v, hasText: s.HasText, safe: s.Safe, resumed: s.Resumed, until: s.Until, expelled: s.Expelled, once: s.Once,
			})
		}
	}
	return sortListed(values)
}
