package template

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

const (
	maxTime   = 30 * time.Second // for one rendering
	pollEvery = 3 * time.Second  // look at files of this host, unless they are watched, and try again what failed

	writingPoll = 250 * time.Millisecond // look whether a program is done with a file
)

// Store is what templates are rendered from: that of an agent, or its API. It is safe for concurrent use.
type Store interface {
	// View calls fn with one state of the store and returns its cursor. It may call fn again; then the last call counts.
	View(ctx context.Context, fn func(Reader) error) (cursor string, err error)
	// Absences and Watch are those of a mirror.Source.
	Absences(ctx context.Context, versions map[string]record.Version) (map[string]mirror.Absence, error)
	Watch(ctx context.Context, prefix, cursor string, fn func(mirror.Change) error) error
}

// Awaiter is a Store that knows which values are on their way to it.
type Awaiter interface {
	// Awaits reports whether a list of the prefix lacks such values.
	Awaits(ctx context.Context, prefix string) (bool, error)
}

// Namer is a Store that knows the name of its host in the policy.
type Namer interface {
	HostName(ctx context.Context) (string, error)
}

// Options of a Source.
type Options struct {
	// Path is what the rendered file is called: the mirror's prefix and its name.
	Path string
	// Template is what to render. Its name and text come from From.
	Template Template
	// From is the file of this host that holds the template, or with Stored the path of a value.
	From   string
	Stored bool
	// Mode is the mode of the file. 0: that of the file that is there, else 0644, less what the modes of the used values and of the
	// template do not allow; a private mode that somebody has given the file stays. See also ErrMode.
	Mode uint16
	// Memory is a file for what the last text was made of; empty: it is forgotten with the Source.
	Memory string
	// Lists is like Memory, for the last items of safe lists; see emptied.go. Unlike Memory, it also serves Once.
	Lists string
	// Strict says that an empty safe list keeps no value with a TTL.
	Strict bool
	// Keep says which expired values stay in the lists of safeLs and safeTree for now, see expired.go. If it is nil, none do.
	Keep KeepRule
	// KeepsAll extends Keep to every list. While the store cannot be read, renewed values that are read by name stay too.
	KeepsAll bool
	// Once says that the caller renders now, and does not follow. So its files are complete, even if they are open or empty.
	Once bool
	// Log gets errors that do not stop a rendering; nil: they are not logged.
	Log *slog.Logger
}

// Source shows the text of a template as one file. It implements mirror.Source and mirror.Composer.
//
// A file that cannot be rendered is shown, too: to read it returns the reason, so that the mirror keeps the file that is there
// and reports why.
type Source struct {
	store  Store
	o      Options
	tracks atomic.Bool // see TrackValues
	work   stall.Timer // runs while Watch does, except while it waits for a change

	renders atomic.Int32 // calls of render that are under way
	started sync.Once    // see tidyCopies

	name atomic.Pointer[string] // see hostName

	lastGood atomic.Pointer[func() mirror.GoodText] // see FollowLastGood
	files    atomic.Pointer[fileWatch]              // see FollowFiles

	sinceGood, sinceInPlace comparer

	expiring   *expiring
	emptied    *keptItems
	editions   *editions
	superseded *superseded
	placed     *placed
	fails      pause.Signal // see Fails
	rendered   pause.Signal // see Rendered

	mu       sync.Mutex
	last     *rendering
	composed *rendering // of earlier values, see Compose
	memory   memory     // of the last text
	accepted bool       // it may go, whatever the reason
	denied   bool       // a read was denied since the last complete text, so values may only begin to arrive when it succeeds

	altered     map[string]bool // see Altered; it needs mu, too
	unprotected map[string]bool // see Unprotected; it needs mu, too
}

// Path returns the file that is rendered.
func (s *Source) Path() string { return s.o.Path }

// NewSource returns a Source.
func NewSource(store Store, o Options) *Source {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return &Source{
		store: store, o: o, expiring: newExpiring(o.Memory), editions: openEditions(o.Memory), last: &rendering{}, composed: &rendering{},
		superseded: openSuperseded(o.Memory), placed: newPlaced(o), fails: pause.NewSignal(), unprotected: map[string]bool{},
		emptied: newKeptItems(o.Lists), rendered: pause.NewSignal(),
	}
}

// rendering is the outcome of one Render.
type rendering struct {
	Result
	err     error // why there is no text
	cursor  string
	paths   []string   // of Used: a service looks at them often
	latest  record.HLC // of Used
	file    mirror.File
	edition record.Version // of the template that made this text
	at      time.Time      // when it was finished
	took    time.Duration

	denials denials // of the reads, without their store

	read   map[string]Value // see Source.noting
	listed []listedValue    // with a TTL, by path
	added  []listedValue    // those of them that have expired

	// What the last good text depends on, and this one does not: see lastgood.go.
	good     mirror.GoodText
	goodKeys []string // see onlyIn
	forGood  Used     // the present versions there

	// If the present template and values cannot be rendered, the text is made from earlier ones: see broken.go.
	failed *rendering    // the attempt with the present ones; nil: this rendering is that attempt
	held   mirror.Values // the present versions and deletes that this text lacks

	// What the next rendering needs after a failure.
	culprits  []culprit            // in the order of their next tries
	searching bool                 // the time ran out before all new suspects were tried
	tried     Used                 // see readByFailures
	fetched   map[string]Value     // the values of the last text that were read from the history, by path
	expiries  map[string]time.Time // when the values of the last text expire, by path
}

// failure returns why the present template and values give no text.
func (r *rendering) failure() error {
	if r.failed != nil {
		return r.failed.err
	}
	return r.err
}

// version is Used.Version. A path that only failed renderings have read counts, too, and the text has no version of it.
func (r *rendering) version(path string) (v record.Version, uses bool) {
	v, uses = r.Used.Version(path)
	if !uses {
		v, uses = r.forGood.Version(path)
	}
	if !uses {
		_, uses = r.tried.Version(path)
	}
	return v, uses
}

// view renders one state of the store, with the candidates in place of listed values that it lacks.
func (s *Source) view(ctx context.Context, candidates []listedValue) (*rendering, error) {
	limited, cancel := context.WithTimeoutCause(ctx, maxTime, fmt.Errorf("it takes longer than %s", maxTime))
	defer cancel()
	var next *rendering
	cursor, err := s.store.View(limited, func(r Reader) error {
		denied := s.denialsOf(r)
		r, read := s.noting(denied)
		next = &rendering{}
		lists := s.keeping(r, candidates)
		next.Result, next.err = s.from(limited, lists)
		next.listed, next.added = lists.result()
		if next.err == nil {
			next.err = s.checkEmptied(next)
		}
		if next.err != nil {
			next = s.beforeFailure(limited, r, candidates, next)
		}
		if next.err != nil && !s.o.Once {
			next.Used.addUnreached(r, s.remembered())
			next.Used.addUnreached(r, next.Used.named)
		}
		next.denials = denials{first: denied.first, failed: denied.failed}
		s.readForGood(next, r, candidates)
		next.read = read
		next.noteKeptAsRead()
		return ctx.Err()
	})
	if err != nil {
		return nil, fmt.Errorf("render %s: %w", s.o.From, err)
	}
	next.cursor = cursor
	return next, nil
}

// render renders the present state. Its error says that the store cannot be read; all others are part of the rendering.
func (s *Source) render(ctx context.Context) (*rendering, error) {
	s.renders.Add(1)
	defer s.renders.Add(-1)
	start := time.Now()
	waits := !s.o.Once && !s.latest().awaitsWriter() // once for each writer
	next, err := s.viewKeeping(ctx)
	for end := start.Add(maxWriting); waits && err == nil && next.awaitsWriter() && time.Now().Before(end); {
		s.work.Step()
		pause.For(ctx, max(writingPoll, time.Since(start)))
		start = time.Now()
		next, err = s.viewKeeping(ctx)
	}
	if err != nil {
		return nil, err
	}
	next.paths = outermost(append(next.Used.paths(), next.forGood.paths()...))
	next.latest = next.Used.latest()
	if next.failure() != nil {
		next.tried = next.readByFailures()
		next.paths = outermost(append(next.paths, next.tried.paths()...))
	}
	if next.err == nil {
		next.err = s.checkRecorded(&next.Used)
	}
	if next.err == nil {
		next.err = s.checkGranted(ctx, next)
	}
	if next.err == nil {
		next.err = s.checkMissing(ctx, &next.Used)
	} else {
		next.err = s.explainWithdrawn(ctx, next)
	}
	if next.err == nil && !s.o.Once {
		s.rememberItems(slices.Collect(maps.Values(next.Used.kept)), next.Used.expelled) // first: the other records lose them
	}
	if next.err == nil {
		if err := s.rememberListed(ctx, next.listed); err != nil {
			return nil, err
		}
		s.noteBlank(&next.Result)
	}
	s.superseded.update(next.good, s.latest(), next)
	next.edition = s.editionOf(next)
	next.file, next.at = s.fileOf(next, next.edition), time.Now()
	s.noteLeases(ctx, next)
	next.took = next.at.Sub(start)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !maps.Equal(next.held, s.last.held) {
		s.fails.Notify()
	}
	s.denied = errors.Is(next.failure(), mirror.ErrDenied) || (s.denied && next.failure() != nil)
	s.noteAltered(next)
	s.last = next
	s.rendered.Notify()
	return next, nil
}

// from reads the template and renders it.
func (s *Source) from(ctx context.Context, r Reader) (result Result, err error) {
	t := s.o.Template
	t.Name, t.Foreign = s.o.From, s.o.Stored
	t.Self, t.literalSelf, t.inForce = s.hostName, s.takesSelfLiterally(), s.hasUsed
	var v Value
	var file stamp
	var source hostFile
	kept, pinned := pinnedFile(r, s.o.From)
	switch {
	case s.o.Stored:
		var there bool
		v, there, err = r.Get(s.o.From)
		if err == nil && !there {
			err = &MissingError{[]string{s.o.From}}
		}
		v.Path, v.Mode = s.o.From, cmp.Or(v.Mode, record.MaxMode)
	case pinned:
		source = kept.hostFile()
		v.Text, v.Mode = source.text, kept.Mode
	default:
		file = stampOf(s.o.From) // before it is read: a change in between is seen later
		source, err = readFile(s.o.From, MaxTemplate)
		v.Text, v.Mode = source.text, file.mode
	}
	t.Text = v.Text
	if err == nil {
		result, err = renderAs(ctx, t, source.foreign, r)
	}
	result.Mode &= v.Mode
	result.versionMode &= v.Mode
	if result.versionMode != result.Mode && !filemode.Private(s.modeOfFile()) {
		result.versionMode = result.Mode
	}
	s.limitByDirectories(&result)
	result.Used.addTemplate(t.LeftDelim, t.RightDelim, string(t.Functions), t.Prefix, t.Text)
	if len(t.Keys) > 0 {
		result.Used.addTemplate(t.Keys...)
	}
	if result.Used.files == nil {
		result.Used = newUsed()
	}
	if s.o.Stored {
		result.Used.versions[s.o.From] = v.Version
		result.Used.withTexts = append(result.Used.withTexts, []Value{v})
	} else {
		result.Used.files[s.o.From], result.Used.sources[s.o.From] = file, templateFileOf(source, v.Mode)
	}
	if source.writing {
		result.Used.unfinished = s.o.From
	}
	if s.o.Stored && filemode.Private(v.Mode) {
		result.Used.privateTemplate = s.o.From
	}
	if err == nil {
		err = s.checkMode(&result)
	}
	if name := result.Used.unfinished; name != "" && !s.o.Once {
		err = fmt.Errorf("a program has the template %s open for writing: the file stays as it is until that is done", name)
	}
	return result, err
}

// hostName returns the name of this host. While the store cannot say it, that is the last one: values must still expire then.
func (s *Source) hostName(ctx context.Context) (string, error) {
	namer, knows := s.store.(Namer)
	if !knows {
		return "", errors.New("the name of this host is not known here")
	}
	ctx, cancel := context.WithTimeout(ctx, pollEvery)
	defer cancel()
	name, err := namer.HostName(ctx)
	if err == nil {
		s.name.Store(&name)
	}
	if last := s.name.Load(); last != nil {
		return *last, nil
	}
	return "", err
}

// renamed reports whether a rendering has used a name that this host no longer has.
func (s *Source) renamed(ctx context.Context, r *rendering) bool {
	if r.Used.self == "" {
		return false
	}
	name, err := s.hostName(ctx)
	return err == nil && name != r.Used.self
}

// fileOf returns what the mirror sees.
func (s *Source) fileOf(r *rendering, edition record.Version) mirror.File {
	f := mirror.File{Path: s.o.Path, Version: s.versionOf(r), Size: int64(len(r.Text)), Mode: s.o.Mode}
	f.Reload = f.Version.HLC != 0
	if r.failed != nil {
		f.Fault = r.failed.err.Error()
	} else if r.err == nil && r.denials.first != nil {
		f.Fault = r.denials.first.Error()
	}
	if s.tracks.Load() {
		values := r.values()
		values.SetEdition(edition)
		f.MadeOf = values.String()
	}
	if f.Mode == 0 {
		f.Mode, f.KeepsMode = readers(r.Mode), true
	}
	return f
}

// versionOf returns the version of the file. It follows from the text alone, so that a write which changes nothing in the file runs no
// command. Only a value that forces a reload gives it a time.
//
// The journals of all releases know the file by its text and a mode. An upgrade must not change that mode, so the directories of files
// do not count for it. Nor does it matter for a private file whether the text has the content of its private values, or only their names.
func (s *Source) versionOf(r *rendering) record.Version {
	if r.err != nil {
		return record.Version{Write: sha256.Sum256(fmt.Appendf(nil, "failed\n%v", r.err))}
	}
	v := versionOfText(cmp.Or(s.o.Mode, 0o644&cmp.Or(r.versionMode, r.Mode)|0o600), r.Text)
	v.HLC = r.Used.lastReload()
	return v
}

func versionOfText(mode uint16, text []byte) (v record.Version) {
	sum := sha256.New()
	fmt.Fprintf(sum, "%04o\n%s", mode, text)
	copy(v.Write[:], sum.Sum(nil))
	return v
}

// readers returns the permission bits of all who may read a file of this mode.
func readers(mode uint16) uint16 {
	all := uint16(0o700)
	for _, class := range []uint16{0o070, 0o007} {
		if mode&class&0o044 != 0 {
			all |= class
		}
	}
	return all
}

// latest returns the last rendering, an empty one before the first.
func (s *Source) latest() *rendering {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// Uses returns the version of a path of the store in the last text, zero if it had no value then, and the version of the file
// that has this text. It returns false if the template does not use the path. Before the first text it may use every path.
func (s *Source) Uses(path string) (used, file record.Version, ok bool) {
	last := s.latest()
	if last.at.IsZero() {
		isTemplate := s.o.Stored && path == s.o.From // it may lie outside the prefix
		return used, file, isTemplate || record.Covers(cmp.Or(s.o.Template.Prefix, "/"), path)
	}
	used, ok = last.version(path)
	return used, last.file.Version, ok
}

// Values returns the versions that the last text was made of, by path, and the version of the file that has this text.
func (s *Source) Values() (used map[string]record.Version, file record.Version) {
	last := s.latest()
	return maps.Clone(last.Used.versions), last.file.Version
}

// UsedPaths returns the paths and prefixes that the last text depends on, in ascending order. Below them, all may count. The caller must
// not change the list.
func (s *Source) UsedPaths() []string { return slices.Clip(s.latest().paths) }

// Render returns the present text, or why there is none.
func (s *Source) Render(ctx context.Context) ([]byte, error) {
	text, _, err := s.RenderWithMode(ctx)
	return text, err
}

// RenderWithMode is Render that also returns the permission bits which the template and all values and files that it reads allow.
func (s *Source) RenderWithMode(ctx context.Context) (text []byte, mode uint16, err error) {
	r, err := s.render(ctx)
	if err != nil {
		return nil, 0, err
	}
	if err := r.failure(); err != nil {
		return nil, 0, err
	}
	return r.Text, r.Mode, nil
}

// List implements mirror.Source.
func (s *Source) List(ctx context.Context, _ string, fn func(mirror.File) error) (cursor string, err error) {
	s.started.Do(s.tidyCopies)
	r, err := s.render(ctx)
	if err != nil {
		return "", err
	}
	return r.cursor, fn(r.file)
}

// Fetch implements mirror.Source.
func (s *Source) Fetch(_ context.Context, versions map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	s.mu.Lock()
	last, composed := s.last, s.composed
	s.mu.Unlock()
	v, asked := versions[s.o.Path]
	isComposed := !v.IsZero() && v != last.file.Version && v == composed.file.Version
	if !asked || (last.at.IsZero() && !isComposed) {
		return nil
	}
	s.superseded.update(s.goodText(), last, last)
	if isComposed {
		last = composed
	}
	s.superseded.offer(last)
	s.placed.offer(last)
	if last.err != nil {
		return fn(last.file, mirror.Unreadable{Err: last.err})
	}
	return fn(last.file, bytes.NewReader(last.Text))
}

// Absences implements mirror.Source: an old text is never better than the present one.
func (s *Source) Absences(context.Context, map[string]record.Version) (map[string]mirror.Absence, error) {
	return nil, nil //nolint:nilnil // all are Gone
}
