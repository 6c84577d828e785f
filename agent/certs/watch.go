package certs

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
)

const (
	interval = 5 * time.Second
	maxFiles = 10_000 // more are not looked at
)

// Store is a crdtstore.Store.
type Store interface {
	Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error
	Snapshot() (*crdtstore.Snapshot, error)
	Content(i *crdtstore.Item) io.ReadCloser
}

// Watch looks at each value once when it comes, and at the dates of the certificates every few seconds.
type Watch struct {
	store    Store
	prefixes func() []string
	alarms   func(code string, byPath map[string]string)
	log      *slog.Logger
	first    prometheus.Gauge
	urgent   prometheus.Gauge

	// Selection returns which paths below the prefixes count at present; nil: all. Set it before Run.
	Selection func() (counts func(path string) bool)

	mu       sync.Mutex
	files    map[string]map[string]File // by directory and name
	count    int
	changed  map[string]kind // paths whose history has to be read, with what they had before: quick writes push that out of the history
	losses   map[string]loss // by path
	replaced map[string]kind // by path: what something else has replaced
	whole    bool            // files has all that there are
}

// New returns a Watch of the values below the prefixes, which may change. Alarms gets the messages of a code by the paths that they are
// about, and clears all others of the code.
func New(s Store, prefixes func() []string, alarms func(code string, byPath map[string]string), log *slog.Logger, r prometheus.Registerer) *Watch {
	w := &Watch{store: s, prefixes: prefixes, alarms: alarms, log: log, first: promauto.With(r).NewGauge(prometheus.GaugeOpts{
		Name: "syncagent_certificate_seconds", Help: "Seconds until the first certificate in files of this host expires; +Inf without any. A CRL counts once it has expired.",
	})}
	w.urgent = promauto.With(r).NewGauge(prometheus.GaugeOpts{
		Name: "syncagent_certificate_alarm_seconds", Help: "Seconds until the first certificate with the alarm certificate-ends expires; +Inf without any. A CRL counts once it has expired.",
	})
	w.first.Set(math.Inf(1))
	w.urgent.Set(math.Inf(1))
	return w
}

// Run keeps the alarms until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		w.follow(ctx, w.prefixes())
	}
	return nil
}

// follow keeps the alarms until other prefixes count, or the store cannot be read.
func (w *Watch) follow(ctx context.Context, prefixes []string) {
	ctx, cancel := context.WithCancel(ctx)
	w.clear(len(prefixes) == 0)
	failed := make(chan error, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	if len(prefixes) > 0 {
		watching.Go(func() { failed <- w.store.Watch(ctx, crdtstore.WatchOptions{Prefixes: prefixes, Values: true}, w.take) })
	}
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-pause.Beat(interval):
			w.look(now)
		}
		if !slices.Equal(prefixes, w.prefixes()) {
			return
		}
		if len(failed) > 0 {
			w.log.Error("certificates cannot be looked at, trying again", "error", <-failed)
			return
		}
	}
}

// clear begins anew. Alarms stay until all files are known again.
func (w *Watch) clear(whole bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files, w.count, w.whole = map[string]map[string]File{}, 0, whole
	w.changed, w.losses, w.replaced = map[string]kind{}, map[string]loss{}, map[string]kind{}
}

// take takes an event of the store.
func (w *Watch) take(e crdtstore.Event) error {
	if e.Type == crdtstore.EventReset {
		w.clear(false)
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.Type == crdtstore.EventSynced {
		w.whole = true
		return nil
	}
	at := strings.Clone(e.Item.Path)
	dir, name := path.Split(at)
	old, known := w.files[dir][name]
	if known {
		delete(w.files[dir], name)
		w.count--
	}
	meant := cmp.Or(w.replaced[at], w.changed[at], old.kind)
	delete(w.changed, at)
	delete(w.losses, at)
	delete(w.replaced, at)

	f, ok := Read(e.Item.Value)
	complete := !e.Item.Damaged && int(e.Item.Size) <= len(e.Item.Value)
	if complete && !ok {
		f.Fault = faultByName(name, e.Item.Value)
		ok = f.Fault != ""
	}
	ok = ok || len(f.crls) > 0
	isPut := e.Type == crdtstore.EventPut
	suspect := meant != "" || namedLikePEM(dir, name) // to read the history of all other values would take too long
	if isPut && suspect && len(w.changed)+len(w.replaced) < maxFiles {
		w.changed[at] = meant
	}
	if isPut && ok && w.count < maxFiles {
		if w.files[dir] == nil {
			w.files[dir] = map[string]File{}
		}
		w.files[dir][name], w.changed[at] = f, meant
		w.count++
	}
	if len(w.files[dir]) == 0 {
		delete(w.files, dir)
	}
	return nil
}

// look sets the alarms, and clears those whose cause is gone.
func (w *Watch) look(now time.Time) {
	counts := func(string) bool { return true }
	if w.Selection != nil {
		selection := sync.OnceValue(w.Selection) // a host without certificates does not ask its mirrors
		counts = func(at string) bool { return selection()(at) }
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.whole {
		return
	}
	if err := w.readHistories(); err != nil {
		w.log.Error("earlier certificates cannot be looked at, trying again", "error", err)
	}
	ends := endings{now: now, alarms: map[string]string{}, first: math.Inf(1), urgent: math.Inf(1)}
	faulty := map[string]string{}
	for at, meant := range w.replaced {
		if counts(at) {
			faulty[at] = replacedFault(meant)
		}
	}
	for dir, all := range w.files {
		files := maps.Clone(all)
		maps.DeleteFunc(files, func(name string, _ File) bool { return !counts(dir + name) })
		for name, why := range faults(files) {
			faulty[dir+name] = why
		}
		for name, f := range files {
			ends.add(dir+name, f)
		}
	}
	w.first.Set(ends.first)
	w.urgent.Set(ends.urgent)
	w.alarms(alarmcode.CertificateEnds, ends.alarms)
	w.alarms(alarmcode.CertificateFaulty, faulty)

	lost := map[string]string{}
	for at, l := range w.losses {
		if l.counts(now) && counts(at) {
			lost[at] = l.String()
		}
	}
	w.alarms(alarmcode.CertificateNames, lost)
}

// endings collects what expires. A revocation list may last for only a day, so it must not look urgent before it has expired.
type endings struct {
	now           time.Time
	alarms        map[string]string // by path
	first, urgent float64           // seconds left: of all files, and of those with an alarm
}

func (e *endings) add(at string, f File) {
	const layout = "2006-01-02 15:04 UTC"
	listEnds := f.crls.due(e.now)
	if !listEnds.IsZero() {
		e.alarms[at] = "its CRL expires on " + listEnds.UTC().Format(layout) + ", and has not been renewed"
	}
	if !f.Ends.IsZero() {
		e.first = min(e.first, f.Ends.Sub(e.now).Seconds())
	}
	if !f.Ends.IsZero() && e.now.After(f.Soon) {
		e.raise(at, f.Ends, "it expires on "+f.Ends.UTC().Format(layout)+", and has not been renewed")
	}
	if !listEnds.IsZero() && e.now.After(listEnds) {
		e.raise(at, listEnds, "its CRL expired on "+listEnds.UTC().Format(layout)+": servers that check it refuse every client")
	}
	if !f.Ends.IsZero() && e.now.After(f.Ends) {
		e.raise(at, f.Ends, "it expired on "+f.Ends.UTC().Format(layout)+": clients refuse it")
	}
}

// raise replaces the alarm of a path by a more urgent one.
func (e *endings) raise(at string, end time.Time, message string) {
	e.alarms[at] = message
	e.urgent = min(e.urgent, end.Sub(e.now).Seconds())
	e.first = min(e.first, e.urgent)
}

// readHistories compares the files that have changed with their earlier versions.
func (w *Watch) readHistories() error {
	if len(w.changed) == 0 {
		return nil
	}
	n, err := w.store.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	for at, meant := range w.changed {
		versions, deleted, err := versionsOf(w.store, n, at)
		if err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		if deleted {
			meant = ""
		}
		if lost := replacement(meant, versions); lost != "" {
			w.replaced[at] = lost
		}
		dir, name := path.Split(at)
		certificates := slices.DeleteFunc(versions, func(v version) bool { return v.Ends.IsZero() })
		if l := lossOf(certificates); len(l.names) > 0 && !w.files[dir][name].Ends.IsZero() {
			w.losses[at] = l
		}
		delete(w.changed, at)
	}
	return nil
}
