package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"syncagent/internal/lease"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A source reports expiries, and a secret must not depend on that. So after outageGrace without its source, a mirror removes the files
// whose leases have ended, and a template renders its text without those values; package lease says which. That takes a session of its
// own, which lists nothing and takes one step. It leaves every decision about a held or refused change as it is.

const (
	// outageGrace is longer than the restart of an agent, which may know of renewals.
	outageGrace = 30 * time.Second
	// expiryLag is how late a watch may report an expiry. After that the source may hang, and is listed again.
	expiryLag = 10 * time.Second
)

var errKeepsVoid = errors.New(KeepsVoid)

// outage knows since when the source is away, and what has expired. It outlasts the sessions, and is safe for concurrent use.
type outage struct {
	o      *Options
	j      *journal.Journal
	board  *board
	leases *lease.Book // of the files; a template has its own
	text   renderer    // nil: the source is no template

	mu    sync.Mutex
	heard time.Time // when the source last answered, or the mirror started
	tried []string  // the paths of the last attempt since then
	again time.Time // when that attempt is repeated; zero: it has met no error
	void  error     // why a text still has expired values; it wraps errKeepsVoid
}

func (m *Mirror) newOutage(j *journal.Journal) *outage {
	out := &outage{o: &m.o, j: j, board: m.board, text: m.kind.renderer, heard: time.Now()}
	state := m.state()
	out.leases = lease.NewBook(lease.Options{Name: state.Path(state.Name("")), Log: m.o.Log, InUse: func(path string, v record.Version) bool {
		b, _ := j.Base(m.o.relative(path))
		return b.Version == v
	}})
	return out
}

// recallRenewals gives the journal the renewals that a crash has kept from it. A source that refuses the mirror would not name them.
func (out *outage) recallRenewals() {
	for _, l := range out.leases.Ending() {
		path := out.o.relative(l.Path)
		if b, _ := out.j.Base(path); l.Expires.After(b.Expires) {
			out.j.Renew(path, l.Version, l.Expires)
		}
	}
}

// isBlind reports whether the source answers, but lacks the values of the file.
func (out *outage) isBlind() bool { return out.text != nil && out.text.IsBlind() }

// hear notes that the source has answered.
func (out *outage) hear() {
	if out.isBlind() {
		return
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	out.heard, out.tried, out.void = time.Now(), nil, nil
}

// notePlaced tells a template which text its file has.
func (out *outage) notePlaced() {
	if out.text != nil {
		b, _ := out.j.Base(out.o.File)
		out.text.Placed(b.Version)
	}
}

// expired returns the values that had to leave the directory by some time, with their expiries, by the source's paths.
func (out *outage) expired(by time.Time) map[string]time.Time {
	if out.text != nil {
		return out.text.Expired(by)
	}
	expired := map[string]time.Time{}
	for _, l := range out.leases.Ended(by) {
		b, _ := out.j.Base(out.o.relative(l.Path))
		missedRenewal := b.Expires.UnixMilli() > l.Expires.UnixMilli() // an earlier release has run in between
		if b.Version == l.Version && !missedRenewal {
			expired[l.Path] = l.Expires
		}
	}
	return expired
}

// due returns what is to go now, if that has not been tried.
func (out *outage) due() map[string]time.Time {
	out.mu.Lock()
	heard, tried, again := out.heard, out.tried, out.again
	out.mu.Unlock()
	if time.Since(heard) < outageGrace {
		return nil
	}
	expired := out.expired(time.Now())
	retries := !again.IsZero() && time.Now().After(again)
	for path := range expired {
		if _, was := slices.BinarySearch(tried, path); !was || retries {
			return expired
		}
	}
	return nil
}

// noteAttempt takes the outcome of an attempt. Err is why it has failed, and kept why a template has no other text.
func (out *outage) noteAttempt(paths []string, kept string, err error) {
	out.mu.Lock()
	defer out.mu.Unlock()
	out.tried, out.again, out.void = paths, time.Time{}, nil
	if err != nil {
		out.again = time.Now().Add(outageGrace)
	}
	if out.text != nil && (kept != "" || err != nil) {
		out.void = fmt.Errorf("%w: %s", errKeepsVoid, nameFirst(paths))
	}
}

// keptVoid returns why a text still has values that expired during the outage; nil if it has none.
func (out *outage) keptVoid() error {
	out.mu.Lock()
	defer out.mu.Unlock()
	return out.void
}

// explain adds keptVoid to the error of a session.
func (out *outage) explain(err error) error {
	if void := out.keptVoid(); void != nil {
		return fmt.Errorf("%w; %w", err, void)
	}
	return err
}

// untilDue calls a function that waits, and interrupts it when something is due. It returns errStartAgain then.
func (out *outage) untilDue(ctx context.Context, wait func(context.Context) error) error {
	waiting, stop := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() {
		defer stop()
		for pause.For(waiting, rootCheckEvery) {
			if len(out.due()) > 0 {
				return
			}
		}
	})
	err := wait(waiting)
	if err != nil && waiting.Err() != nil {
		err = errStartAgain
	}
	stop()
	looking.Wait()
	return err
}

// noteLease records whether a path of the source has a value with a TTL now.
func (at *site) noteLease(f File) {
	if at.outage == nil {
		return
	}
	renewed := false
	if !f.Expires.IsZero() && at.o.Mode != ModePush && at.filter.Takes(at.o.relative(f.Path)) {
		renewed = at.outage.leases.Note(lease.Lease{
			Path: f.Path, Version: f.Version, Mode: f.Mode, Expires: f.Expires, Renewed: f.Renewed, MayStay: at.o.KeepsRenewed,
		})
	}
	at.outage.board.postRenewed(f.Path, renewed)
}

// Renewed returns the paths of the mirror's public values that were renewed, in no order. Options.KeepsRenewed decides about them.
func (m *Mirror) Renewed() []string { return m.board.renewedPaths() }

// noteRenewedAs records that a new version only renews the one in a file. Agents of earlier releases report every renewal that way.
func (at *site) noteRenewedAs(path string, d plan.Desired) {
	at.noteLease(File{Path: at.o.absolute(path), Version: d.Version, Mode: d.SourceMode, Expires: d.Expires, Renewed: true})
}

// saveLeases ends a series of calls of noteLease.
func (at *site) saveLeases() {
	if at.outage != nil {
		at.outage.leases.Save()
	}
}

// checkExpiries returns an error if a session that follows its source has to end, because that does not report an expiry.
func (s *session) checkExpiries(began time.Time) error {
	s.outage.hear()
	if len(s.outage.due()) > 0 {
		return errStartAgain
	}
	for path, expiry := range s.outage.expired(time.Now().Add(-expiryLag)) {
		file := s.o.relative(path)
		if s.o.renders() {
			file = s.o.File
		}
		b, _ := s.j.Base(file)
		if expiry.After(began) && s.desired.Files[file].Version == b.Version { // else the clock of the source is behind
			return fmt.Errorf("%w: no word of the expiry of %s", ErrReset, path)
		}
	}
	return nil
}

// expireAlone takes out what is due.
func (m *Mirror) expireAlone(ctx context.Context, j *journal.Journal) {
	m.outage.notePlaced()
	expired := m.outage.due()
	if len(expired) == 0 {
		return
	}
	m.o.Triggers.Changing(ctx)
	defer m.o.Triggers.Ignore()
	kept, err := m.dropExpired(ctx, j, expired)
	if ctx.Err() != nil {
		return
	}
	paths := sortedKeys(expired)
	m.outage.notePlaced()
	m.outage.noteAttempt(paths, kept, err)
	m.board.set(func(st *Status) { st.Files = j.FileCount() })
	log := m.o.Log.With("dir", m.o.Dir, "values", nameFirst(paths))
	switch {
	case err != nil:
		log.Warn("expired values cannot be removed, and are tried again", "error", err)
	case kept != "":
		log.Warn(KeepsVoid, "error", kept)
	default:
		log.Info("values have expired while the agent could not be asked")
	}
}

// dropExpired is the session of expireAlone. Kept is why a file stays as it is.
func (m *Mirror) dropExpired(ctx context.Context, j *journal.Journal, expired map[string]time.Time) (kept string, err error) {
	s, err := m.openAlone(j, forRun)
	if err != nil && m.shareThere(j) == 0 { // a reboot has emptied the directory
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer func() {
		s.ledger.notify()
		err = errors.Join(err, m.close(s))
	}()
	if err := errors.Join(s.owner.check(), s.finishInterrupted(ctx)); err != nil {
		return "", err
	}
	s.desireOwn() // a rollback may have changed the files
	m.outage.notePlaced()
	if err := s.sweep(); err != nil {
		return "", err
	}
	s.arrivals.open() // nothing comes, but commands ask
	s.arrivals.alone = true
	drop := s.removeExpired
	if m.outage.text != nil {
		drop = s.renderWithoutExpired
	}
	kept, err = drop(ctx, m.outage.expired(time.Now()))
	if err != nil {
		return "", err
	}
	for path, why := range s.todo.found().failing {
		if kept == "" { // else that is the reason
			return "", fmt.Errorf("%s: %s", path, why)
		}
	}
	return kept, s.loader.afterPass(ctx, s.ledger.hasChanges())
}

// desireOwn makes the files of the journal the desired ones, in place of a list of the source.
func (s *session) desireOwn() {
	s.desired.Clear()
	s.j.EachBase(func(path string, b plan.Base) {
		s.desired.Set(path, plan.Desired{Version: b.Version, Expires: b.Expires, MadeOf: b.MadeOf}, func(string) {})
	})
}

// removeExpired removes files whatever the commands say. In ModeBoth an edit stays.
func (s *session) removeExpired(ctx context.Context, expired map[string]time.Time) (kept string, err error) {
	var p plan.Plan
	for _, abs := range sortedKeys(expired) {
		i := plan.Item{Path: s.o.relative(abs), Expires: true, Expired: true}
		i.Base, i.HasBase = s.j.Base(i.Path)
		s.todo.mark(i.Path)
		if err := s.examine(&i); err != nil {
			if general := s.todo.fail(i.Path, err); general != nil {
				return "", general
			}
			continue
		}
		switch {
		case i.Ignored, s.o.publishes() && i.Edited():
			kept = abs + " was changed on this host"
			continue
		case i.OnDisk.Kind == plan.Absent, i.OnDisk.Kind == plan.Directory:
			p.Forget = append(p.Forget, i)
		default:
			p.Remove = append(p.Remove, i)
		}
		s.desired.Remove(abs, s.todo.mark)
	}
	_, err = s.stepper.Expire(ctx, p)
	return kept, err
}

// renderWithoutExpired replaces the text of a template. Commands can refuse that, as at any expiry.
func (s *session) renderWithoutExpired(ctx context.Context, expired map[string]time.Time) (kept string, err error) {
	f, unrendered := s.outage.text.WithoutExpired(ctx, expired)
	if unrendered != nil {
		return unrendered.Error(), ctx.Err()
	}
	s.show(f, s.todo.mark)
	i := plan.Item{Path: s.o.File}
	i.Desired, i.HasDesired = s.desired.At(i.Path)
	i.Base, i.HasBase = s.j.Base(i.Path)
	if err := s.examine(&i); err != nil {
		return "", err
	}
	if i.Desired.Version == i.Base.Version || i.OnDisk.Kind == plan.Absent { // the file does not have the values
		return "", nil
	}
	return s.stepper.Expire(ctx, plan.Plan{Write: []plan.Item{i}})
}

func sortedKeys(expired map[string]time.Time) []string { return slices.Sorted(maps.Keys(expired)) }

// nameFirst names some paths, of which there is at least one, in a message.
func nameFirst(paths []string) string {
	if len(paths) == 1 {
		return paths[0]
	}
	return fmt.Sprintf("%s and %d more", slices.Min(paths), len(paths)-1)
}
