package template

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/lease"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// Values expire while the store cannot be read, too; package lease says which of them leave the file then. The mirror asks for a text
// without them. It is made of the template and the other values of the text in place, so that no change goes live which waits or was refused.
//
// For a restart, these values are saved beside Options.Memory while one of them can expire that way. A secret is not: the record says
// where the rendered file has it. If the template has transformed it, no new text can be made after a restart.

// inputsSuffix follows Options.Memory in the name of that record.
const inputsSuffix = "-text"

// inputs are what a text was made of. They never change.
type inputs struct {
	text    record.Version
	edition record.Version
	used    mirror.Values          // the versions, also if no value has a lease and the rest is empty
	known   mirror.Values          // all paths and lists that were read
	values  map[string]listedValue // those that had a value
	leased  []Value                // those that may have to leave it without the store
}

// placed follows the text that the file has. It is safe for concurrent use.
type placed struct {
	file   string // empty: the inputs are forgotten with the Source
	leases *lease.Book
	now    atomic.Pointer[inputs] // nil: the file was not read yet; it changes under mu

	mu      sync.Mutex
	saved   [sha256.Size]byte             // hash of the file; zero: there is none
	fetched map[record.Version]*rendering // by the mirror, since the last call of Placed
}

func newPlaced(o Options) *placed {
	p := &placed{fetched: map[record.Version]*rendering{}}
	book := lease.Options{Log: o.Log, InUse: func(path string, v record.Version) bool {
		in := p.now.Load()
		return in == nil || in.known[path] == v
	}}
	if o.Memory != "" && !o.Once {
		p.file, book.Name = o.Memory+inputsSuffix, o.Memory
	}
	p.leases = lease.NewBook(book)
	return p
}

// offer notes a text that may go into the file.
func (p *placed) offer(r *rendering) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fetched[r.file.Version] = r
}

// offered returns the rendering of a text that may be on its way into the file; nil if there is none.
func (p *placed) offered(text record.Version) *rendering {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fetched[text]
}

// inPlace returns the inputs of the text in the file.
func (s *Source) inPlace() *inputs {
	p := s.placed
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.now.Load() == nil {
		p.now.Store(p.read(s.o.Path))
	}
	return p.now.Load()
}

// noteLeases records the values with a TTL that a rendering of the present state has read.
func (s *Source) noteLeases(ctx context.Context, r *rendering) {
	if s.o.Once {
		return
	}
	in := s.inPlace()
	extended, unprotected := s.extendedIn(ctx, r, in), map[string]bool{}
	for v := range r.Used.read() {
		if v.ExpiresAt.IsZero() {
			continue
		}
		had := in.values[v.Path] // an agent of an earlier release shows each renewal as a new version
		repeats := had.Expires && had.Version != v.Version && had.Text == v.Text && had.Mode == v.Mode
		renewed := v.Renewed || repeats || extended[v.Path]
		l := lease.Lease{Path: v.Path, Version: v.Version, Mode: v.Mode, Expires: v.ExpiresAt, Renewed: renewed, MayStay: s.keeps(r, v.Path)}
		if s.placed.leases.Note(l) && !r.Used.hasSafeList() {
			unprotected[v.Path] = true
		}
	}
	s.placed.leases.Save()
	if r.err == nil { // else it may not have reached its lists
		s.mu.Lock()
		s.unprotected = unprotected
		s.mu.Unlock()
	}
	if r.err == nil && r.file.Version == in.text { // the values may differ, and the mirror may not hear of that
		s.place(r)
	}
	if s.placed.leases.IsEmpty() { // most templates need not keep them
		r.Used.withTexts, r.Used.withoutTexts = nil, nil
	}
}

// keeps reports whether all reads of a path in a rendering would keep a renewed value after its expiry.
func (s *Source) keeps(r *rendering, path string) bool {
	return s.o.Keep != nil && (s.o.KeepsAll || r.Used.onlyInSafeLists(path))
}

// Unprotected returns the paths of the renewed public values of a template that has no safe list, in no order. If they are backends,
// a network partition empties their list.
func (s *Source) Unprotected() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.unprotected))
}

// extendedIn returns the paths of the new public values in the lists of a rendering that have replaced an unexpired one, and expire later.
// That counts as a renewal, since a heartbeat may have a timestamp. The store is asked unless the text in place shows it.
func (s *Source) extendedIn(ctx context.Context, r *rendering, in *inputs) map[string]bool {
	if s.o.Keep == nil {
		return nil
	}
	extended, ask := map[string]bool{}, map[string]record.Version{}
	for v := range r.Used.read() {
		_, listed := findListed(r.listed, v.Path)
		if !listed || v.ExpiresAt.IsZero() || v.Renewed || s.placed.leases.Has(v.Path, v.Version) {
			continue
		}
		earlierEnd, _ := s.placed.leases.End(v.Path, in.values[v.Path].Version) // long ago if there was none
		if v.Version.HLC.Time().Before(earlierEnd) && v.ExpiresAt.UnixMilli() > earlierEnd.UnixMilli() {
			extended[v.Path] = true
		} else {
			ask[v.Path] = v.Version
		}
	}
	lifetimes, _ := s.Lifetimes(ctx, ask) // without an answer, the next heartbeat decides
	for path, l := range lifetimes {
		extended[path] = l.Extends
	}
	return extended
}

// noteRenewal records a renewal that the watch reports after a rendering.
func (s *Source) noteRenewal(r *rendering, f mirror.File) {
	if f.Expires.IsZero() {
		return
	}
	l := lease.Lease{Path: f.Path, Version: f.Version, Mode: f.Mode, Expires: f.Expires, Renewed: true, MayStay: s.keeps(r, f.Path)}
	public := s.placed.leases.Note(l)
	s.placed.leases.Save()
	if public && r.err == nil && !r.Used.hasSafeList() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unprotected[f.Path] = true
	}
}

// Placed is called by the mirror with the version of the text in its file; zero if it has none.
func (s *Source) Placed(text record.Version) {
	defer s.dropEditions()
	p := s.placed
	p.mu.Lock()
	r := p.fetched[text]
	clear(p.fetched)
	p.mu.Unlock()
	if last := s.latest(); last.file.Version == text && last.err == nil {
		r = last
	}
	if s.o.Once && r != nil && r.err == nil {
		s.rememberItems(r.Used.safeItems(), r.Used.expelled)
	}
	if s.o.Once || s.inPlace().text == text {
		return
	}
	if r == nil {
		r = &rendering{}
	}
	s.place(r)
}

// place takes a rendering for the text in the file.
func (s *Source) place(r *rendering) {
	p := s.placed
	in := &inputs{text: r.file.Version, edition: r.edition, used: r.Used.versions}
	if !p.leases.IsEmpty() {
		in.known, in.values = r.Used.values(), map[string]listedValue{}
		for v := range r.Used.read() {
			if v.hasText || !in.values[v.Path].hasText {
				in.values[v.Path] = v
			}
		}
		in.findLeased(p.leases)
		in.leased = slices.DeleteFunc(in.leased, func(v Value) bool { // it has expired already, and only safe lists still have it
			_, added := findListed(r.added, v.Path)
			_, kept := r.Used.kept[v.Path]
			return added || kept
		})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.Store(in)
	if err := p.save(in, r.Text, filemode.Private(s.o.Mode)); err != nil {
		s.o.Log.Warn("cannot record the values of the text: after a restart, expired ones stay until the agent answers",
			"template", s.o.From, "error", err)
	}
}

func (in *inputs) findLeased(leases *lease.Book) {
	for path, v := range in.values {
		if _, ends := leases.End(path, v.Version); ends {
			in.leased = append(in.leased, v.Value)
		}
	}
}

// below returns the values at and below a prefix whose texts are known, in no order.
func (in *inputs) below(prefix string) (values []Value) {
	for path, v := range in.values {
		if v.hasText && record.Covers(prefix, path) {
			values = append(values, v.Value)
		}
	}
	return values
}

// Expired returns the values that had to leave the file by some time even without the store, with their expiries, by path.
func (s *Source) Expired(by time.Time) map[string]time.Time {
	expired := map[string]time.Time{}
	for _, v := range s.inPlace().leased {
		if end, ends := s.placed.leases.End(v.Path, v.Version); ends && !end.After(by) {
			expired[v.Path] = end
		}
	}
	return expired
}

// IsBlind reports whether there is no text because the store does not show what the template reads, although nobody deleted it.
func (s *Source) IsBlind() bool {
	last := s.latest()
	return last.err != nil && (last.isHeld() || last.Used.readFailed || errors.Is(last.err, errWithdrawn))
}

// WithoutExpired makes the text in place anew without some values, and without the store. Fetch has it until the next call of this
// method or of Compose.
func (s *Source) WithoutExpired(ctx context.Context, expired map[string]time.Time) (mirror.File, error) {
	in := s.inPlace()
	templates := s.editions.find(in.edition)
	if templates == nil && !s.o.Stored {
		return mirror.File{}, errors.New("the template of its text is not kept")
	}
	ctx, cancel := context.WithTimeout(ctx, maxTime)
	defer cancel()
	var kept []listedValue // by safe lists, although the template also reads them in another way
	for path := range expired {
		if v := in.values[path]; s.o.Keep != nil && s.placed.leases.IsRenewed(path, v.Version) {
			kept = append(kept, v)
		}
	}
	lists := s.keeping(inputReader{in, expired}, sortListed(kept))
	lists.findLast = func(_ context.Context, prefix string) (lastList, error) {
		if s.HasWithdrawn() { // the host has lost a right, and these may be its values
			return lastList{}, nil
		}
		return lastList{kept: s.keepable(in.below(prefix))}, nil
	}
	next := &rendering{edition: in.edition}
	next.Result, next.err = s.from(ctx, earlierReader{keepingReader: lists, templates: templates})
	if next.err != nil {
		return mirror.File{}, next.err
	}
	next.file = s.fileOf(next, in.edition)
	if next.file.Version == in.text { // the template has read them, but left them out
		s.place(next)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.composed = next
	return next.file, nil
}

// inputReader reads the inputs of a text, less some values.
type inputReader struct {
	*inputs
	without map[string]time.Time
}

var errNoInput = errors.New("only the agent has it")

// Get implements Reader.
func (r inputReader) Get(path string) (Value, bool, error) {
	_, known := r.known.Get(path)
	_, gone := r.without[path]
	v, there := r.values[path]
	switch {
	case gone, known && !there:
		return Value{}, false, nil
	case !v.hasText:
		return Value{}, false, errNoInput
	}
	return v.Value, true, nil
}

// List implements Reader.
func (r inputReader) List(prefix string, texts bool, fn func(Value) error) error {
	if _, listed := r.known.Get(strings.TrimSuffix(prefix, "/") + "/"); !listed {
		return errNoInput
	}
	for path, v := range r.values {
		if _, gone := r.without[path]; gone || !record.Covers(prefix, path) {
			continue
		}
		if texts && !v.hasText {
			return errNoInput
		}
		if !texts {
			v.Text = ""
		}
		if err := fn(v.Value); err != nil {
			return err
		}
	}
	return nil
}

// savedInputs are inputs in the file.
type savedInputs struct {
	Text    string            `json:"text"`
	Sum     []byte            `json:"sum"` // SHA-256 of the text
	Edition string            `json:"edition"`
	Known   string            `json:"known"`
	Values  []savedValue      `json:"values"`
	InText  map[string][2]int `json:"in_text,omitempty"` // by path: where a value begins and ends that Values has without its text
}

// save writes the inputs of a text, or removes the file if no value can expire without the store. Of a private text, it saves as little
// as it can. The caller holds mu.
func (p *placed) save(in *inputs, text []byte, private bool) error {
	var none [sha256.Size]byte
	if p.file == "" || (len(in.leased) == 0 && p.saved == none) {
		return nil
	}
	if len(in.leased) == 0 {
		p.saved = none
		return saveListed(p.file, nil)
	}
	sum := sha256.Sum256(text)
	all := savedInputs{Text: in.text.String(), Sum: sum[:], Edition: in.edition.String(), Known: in.known.String(), InText: map[string][2]int{}}
	for _, v := range sortListed(slices.Collect(maps.Values(in.values))) {
		hides := isSecret(v.Value)
		if v.hasText && (hides || private) {
			if at := bytes.Index(text, []byte(v.Text)); at >= 0 {
				all.InText[v.Path], hides = [2]int{at, at + len(v.Text)}, true
			}
		}
		if hides {
			v.Text, v.hasText = "", false
		}
		all.Values = append(all.Values, savedValueOf(v))
	}
	content, err := json.Marshal(all)
	if err != nil || sha256.Sum256(content) == p.saved {
		return err
	}
	p.saved = sha256.Sum256(content) // also after an error, which is reported once
	return writePrivate(p.file, content)
}

// read undoes save, with the help of the rendered file. The caller holds mu.
func (p *placed) read(rendered string) *inputs {
	in := &inputs{}
	content, err := readFile(p.file, maxMemory)
	if err != nil {
		return in
	}
	p.saved = sha256.Sum256([]byte(content.text))
	var all savedInputs
	if json.Unmarshal([]byte(content.text), &all) != nil {
		return in
	}
	in.text, _, _ = record.ParseVersion(all.Text)       // the zero version is no text of the mirror
	in.edition, _, _ = record.ParseVersion(all.Edition) // nor the edition of one
	in.known, in.values = mirror.GoodText{MadeOf: all.Known}.Values(), map[string]listedValue{}
	in.used = in.known
	file, _ := readFile(rendered, MaxText) // then the sum differs
	sum := sha256.Sum256([]byte(file.text))
	for _, v := range listedValuesOf(all.Values) {
		at, inText := all.InText[v.Path]
		if inText && bytes.Equal(sum[:], all.Sum) && 0 <= at[0] && at[0] <= at[1] && at[1] <= len(file.text) {
			v.Text, v.hasText = file.text[at[0]:at[1]], true
		}
		in.values[v.Path] = v
	}
	in.findLeased(p.leases)
	return in
}
