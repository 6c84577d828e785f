package fake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/acl"
	"syncagent/agent/kv"
	"syncagent/crdtstore"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// Store is a kv.Store: a map with a log of events. Tests may set its fields, under Mu once other goroutines use it.
type Store struct {
	Mu      sync.Mutex
	Self    record.PublicKey
	Items   map[string]crdtstore.Item
	Events  []crdtstore.Event
	changed chan struct{} // closed and replaced at every change
	Clock   record.HLC
	InForce *acl.Policy
	Text    []byte
	Fail    error // what Write returns, if set
	Listed  atomic.Int64
	Relayed []*record.Write

	Compacts time.Duration // how long Compact takes
}

// NewStore returns an empty store whose policy allows everything.
func NewStore() *Store {
	f := &Store{Items: map[string]crdtstore.Item{}, changed: make(chan struct{}), Clock: 1 << 16, InForce: Policy(1, "/")}
	f.Self = record.PublicKey{9}
	return f
}

// Policy returns a policy that lets the fake store's agent, which it calls web1, and the peers of SampleNetwork replicate,
// and read and write below prefixes.
func Policy(serial int, prefixes ...string) *acl.Policy {
	text := fmt.Sprintf("syncagent-policy 1\nserial %d\nidentity web1 %s\n", serial, record.PublicKey{9})
	for name, id := range SamplePeers {
		text += fmt.Sprintf("identity %s %s\n", name, id)
	}
	text += "* peer\n"
	for _, prefix := range prefixes {
		text += "* " + prefix + " rw\n"
	}
	f, err := acl.Parse([]byte(text))
	if err != nil {
		panic(err)
	}
	return acl.CompileFile(record.NetworkID{}, f)
}

// WriteEach implements kv.Store.
func (f *Store) WriteEach(ctx context.Context, writes [][]crdtstore.Op) []crdtstore.Written {
	out := make([]crdtstore.Written, len(writes))
	for i, ops := range writes {
		out[i].Version, out[i].Err = f.Write(ctx, ops)
	}
	return out
}

// Write implements kv.Store.
func (f *Store) Write(_ context.Context, ops []crdtstore.Op) (record.Version, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Fail != nil {
		return record.Version{}, f.Fail
	}
	f.Clock++
	v := record.Version{HLC: f.Clock}
	for _, op := range ops {
		shown, there := f.Items[op.Path]
		if op.MustExist && !there {
			return v, fmt.Errorf("delete %s: %w", op.Path, crdtstore.ErrNotFound)
		}
		if op.IfVersion != nil && !op.IfVersion.Matches(shown.Version) {
			return v, fmt.Errorf("write %s: %w", op.Path, crdtstore.ErrPrecondition)
		}
	}
	for i, op := range ops {
		item := crdtstore.Item{
			Path: op.Path, Version: record.Version{HLC: f.Clock, Index: uint16(i)}, Author: f.Self,
			Mode: op.Mode, Expires: op.Expires, Size: int64(len(op.Value)), Value: bytes.Clone(op.Value),
		}
		e := crdtstore.Event{Type: crdtstore.EventPut, More: i < len(ops)-1, Item: item}
		f.Items[op.Path] = item
		if op.Delete {
			delete(f.Items, op.Path)
			e.Type, e.Item.Deleted = crdtstore.EventDelete, true
		}
		f.Events = append(f.Events, e)
	}
	f.Ring()
	return v, nil
}

// Upload refuses every value. Tests of large values use a real store.
func (f *Store) Upload(_ context.Context, path string, r io.Reader) (*crdtstore.Upload, error) {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("upload %s: %w", path, crdtstore.ErrTooLarge)
}

// Reuse implements kv.Store.
func (f *Store) Reuse(*crdtstore.Item) (*crdtstore.Upload, error) {
	return nil, crdtstore.ErrNotFound
}

// Content implements kv.Store.
func (f *Store) Content(i *crdtstore.Item) io.ReadCloser {
	return io.NopCloser(bytes.NewReader(i.Value))
}

// Ring wakes the watches. The caller holds Mu.
func (f *Store) Ring() {
	close(f.changed)
	f.changed = make(chan struct{})
}

type snapshot struct {
	items  map[string]crdtstore.Item
	cursor string
	listed *atomic.Int64
	events []crdtstore.Event
}

// Snapshot implements kv.Store.
func (f *Store) Snapshot() (kv.Snapshot, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return &snapshot{maps.Clone(f.Items), fmt.Sprint(len(f.Events)), &f.Listed, slices.Clone(f.Events)}, nil
}

func (s *snapshot) Get(path string, value bool) (crdtstore.Item, error) {
	item, ok := s.items[path]
	if !ok {
		return item, fmt.Errorf("get %s: %w", path, crdtstore.ErrNotFound)
	}
	if !value {
		item.Value = nil
	}
	return item, nil
}

func (s *snapshot) List(prefix string, values bool, fn func(crdtstore.Item) error) error {
	for _, path := range slices.Sorted(maps.Keys(s.items)) {
		if !record.Covers(prefix, path) {
			continue
		}
		item, err := s.Get(path, values)
		if err != nil {
			return err
		}
		value := bytes.Clone(item.Value)
		item.Value = value
		s.listed.Add(1)
		if err := fn(item); err != nil {
			return err
		}
		clear(value) // the real store's bytes are only good until fn returns
	}
	return nil
}

func (s *snapshot) Names(prefix string, fn func(crdtstore.Item) error) error {
	return s.List(prefix, false, fn)
}

func (s *snapshot) Select(q crdtstore.Selection, fn func(crdtstore.Item) error) error {
	last := ""
	selected := func(i crdtstore.Item) error {
		folded := record.Fold(q.Prefix, i.Path, q.Depth)
		begins := strings.HasPrefix(i.Path, q.StartsWith) && (!q.Exact || i.Path == q.Prefix)
		if !begins || !q.Sees(i.Path) || (folded != "" && folded == last) {
			return nil
		}
		last = folded
		return fn(i)
	}
	if q.Deleted {
		return s.Deleted(q.Prefix, selected)
	}
	return s.List(q.Prefix, q.Values, selected)
}

func (s *snapshot) Count(prefix string) (n int64, err error) {
	return n, s.List(prefix, false, func(crdtstore.Item) error { n++; return nil })
}

// last returns the last item of each path that lies before a reading of the clock.
func (s *snapshot) last(prefix string, before record.HLC) map[string]crdtstore.Item {
	last := map[string]crdtstore.Item{}
	for _, e := range s.events {
		if record.Covers(prefix, e.Item.Path) && e.Item.Version.HLC <= before {
			last[e.Item.Path] = e.Item
		}
	}
	return last
}

func (s *snapshot) Deleted(prefix string, fn func(crdtstore.Item) error) error {
	last := s.last(prefix, math.MaxUint64)
	for _, path := range slices.Sorted(maps.Keys(last)) {
		if item := last[path]; item.Deleted {
			if err := fn(item); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *snapshot) DeletedBetween(first, last string, fn func(crdtstore.Item) error) error {
	return s.Deleted("/", func(i crdtstore.Item) error {
		if i.Path < first || i.Path > last {
			return nil
		}
		return fn(i)
	})
}

func (s *snapshot) BeforeDelete(prefix string, fn func(crdtstore.Item) error) error {
	return s.Deleted(prefix, func(i crdtstore.Item) error { return fn(s.last(i.Path, i.Version.HLC-1)[i.Path]) })
}

func (s *snapshot) Changed(prefix string, since time.Time, fn func(crdtstore.Item) error) error {
	now, then := s.last(prefix, math.MaxUint64), map[string]crdtstore.Item{} // its clock starts at 1970
	if since.UnixMilli() >= 0 {
		then = s.last(prefix, record.HLCFromMilli(since.UnixMilli()+1)-1)
	}
	for _, path := range slices.Sorted(maps.Keys(now)) {
		item, there := then[path]
		if !there {
			item = crdtstore.Item{Path: path, Deleted: true}
		}
		if item.Version != now[path].Version {
			if err := fn(item); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *snapshot) Version(path string, v record.Version) (crdtstore.Item, error) {
	for _, e := range s.events {
		if e.Item.Path == path && e.Item.Version == v {
			return e.Item, nil
		}
	}
	return crdtstore.Item{}, fmt.Errorf("%s: %w", path, crdtstore.ErrNotFound)
}

func (s *snapshot) History(path string, values bool) (list []crdtstore.Item, err error) {
	for _, e := range slices.Backward(s.events) {
		if e.Item.Path != path {
			continue
		}
		if !values {
			e.Item.Value = nil
		}
		list = append(list, e.Item)
	}
	if len(list) == 0 {
		err = fmt.Errorf("%s: %w", path, crdtstore.ErrNotFound)
	}
	return list, err
}

func (*snapshot) CameFrom(record.PublicKey, record.Tag, record.Version) (bool, error) {
	return false, nil
}

func (s *snapshot) Origins(context.Context, []crdtstore.Item) (map[record.ID]record.PublicKey, error) {
	return nil, nil // people sign nothing here
}

func (s *snapshot) FirstWritten(context.Context, []crdtstore.Item, []string) (string, error) {
	return "", nil
}

// Writes gives each event as a write of its own.
func (s *snapshot) Writes(_ context.Context, _ crdtstore.WriteQuery, fn func(crdtstore.Logged) error) error {
	for _, e := range slices.Backward(s.events) {
		path := crdtstore.LoggedPath{Item: e.Item, Current: s.items[e.Item.Path].Version == e.Item.Version}
		if err := fn(crdtstore.Logged{Version: e.Item.Version, Author: e.Item.Author, Paths: []crdtstore.LoggedPath{path}}); err != nil {
			return err
		}
	}
	return nil
}

func (*snapshot) FindWrites(context.Context, func(record.ID) bool) ([]crdtstore.Logged, error) {
	return nil, nil
}

func (*snapshot) Around(string, []record.Version) (crdtstore.Around, error) {
	return crdtstore.Around{}, nil
}

func (*snapshot) ForgottenUntil() time.Time { return time.Time{} }

func (s *snapshot) Cursor() string { return s.cursor }
func (*snapshot) Close()           {}

// Watch implements kv.Store.
func (f *Store) Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error {
	next := 0
	if o.Since != "" {
		if _, err := fmt.Sscan(o.Since, &next); err != nil {
			return crdtstore.ErrBadCursor
		}
	} else {
		snap, _ := f.Snapshot()
		for _, prefix := range o.Prefixes {
			err := snap.List(prefix, o.Values, func(i crdtstore.Item) error {
				return fn(crdtstore.Event{Type: crdtstore.EventPut, Item: i, Cursor: snap.Cursor()})
			})
			if err != nil {
				return err
			}
		}
		if err := fn(crdtstore.Event{Type: crdtstore.EventSynced, Cursor: snap.Cursor()}); err != nil {
			return err
		}
		_, _ = fmt.Sscan(snap.Cursor(), &next)
	}
	for {
		f.Mu.Lock()
		events, changed := slices.Clone(f.Events[next:]), f.changed
		f.Mu.Unlock()
		for _, e := range events {
			next++
			e.Cursor = fmt.Sprint(next)
			if e.Type != crdtstore.EventPolicy && !record.AnyCovers(o.Prefixes, e.Item.Path) {
				continue
			}
			if !o.Values {
				e.Item.Value = nil
			}
			if err := fn(e); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// ApplyPolicy implements kv.Store.
func (f *Store) ApplyPolicy(_ context.Context, signed []byte) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	p, err := acl.ParseSigned(signed)
	if err != nil {
		return err
	}
	if f.InForce == nil || f.InForce.Serial() < p.Serial {
		f.InForce, f.Text = acl.Compile(p.Network, p, []*acl.Signed{p}), signed
	}
	return nil
}

// Policy implements kv.Store.
func (f *Store) Policy() *acl.Policy {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.InForce
}

// PolicyTexts implements kv.Store.
func (f *Store) PolicyTexts() (texts []*acl.Signed) {
	for _, text := range f.PolicyLog() {
		if p, err := acl.ParseSigned(text); err == nil {
			texts = append(texts, p)
		}
	}
	return texts
}

// Uninvited implements kv.Store.
func (f *Store) Uninvited() ([]record.PublicKey, error) { return nil, nil }

// PolicyLog implements kv.Store.
func (f *Store) PolicyLog() [][]byte {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Text == nil {
		return nil
	}
	return [][]byte{f.Text}
}

// HLCFor implements kv.Store.
func (f *Store) HLCFor([]string) (record.HLC, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.Clock + 1, nil
}

// ModesOf implements kv.Store.
func (f *Store) ModesOf(_ context.Context, paths []string, keyed ...string) ([]filemode.Before, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	modes := make([]filemode.Before, len(paths))
	for i, path := range paths {
		if item, found := f.Items[path]; found {
			modes[i] = filemode.Before{State: filemode.Present, Mode: item.Mode}
			modes[i].Keyless = slices.Contains(keyed, path) && !filemode.HasKey(item.Value)
		}
	}
	return modes, nil
}

// RelayIf implements kv.Store.
func (f *Store) RelayIf(_ context.Context, w *record.Write, _ [][]byte, _ []crdtstore.Op) (record.Version, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if f.Fail != nil {
		return record.Version{}, f.Fail
	}
	f.Relayed = append(f.Relayed, w)
	return record.Version{HLC: w.HLC, Write: w.ID()}, nil
}

func (s *snapshot) Assume(*acl.Policy) {}

func (s *snapshot) Preview(_ context.Context, next *acl.Policy, _ bool, fn func(crdtstore.PathChange) error) (map[string]acl.Live, error) {
	return map[string]acl.Live{"/b": {Paths: 2, Unseen: 1}, "/a": {Paths: 3}}, s.List("/", false, func(i crdtstore.Item) error {
		if next.MayReadPath(i.Author, i.Path) {
			return nil
		}
		return fn(crdtstore.PathChange{Path: i.Path, Now: &i, Lost: &i.Version})
	})
}

func (s *snapshot) Stranded(context.Context, *acl.Policy, func(crdtstore.StrandedValue) error) error {
	return nil
}

func (s *snapshot) KeptOfRevoked(context.Context, *acl.Policy) (map[acl.Keep]record.PublicKey, error) {
	return nil, nil
}

func (s *snapshot) Written(_ context.Context, author record.PublicKey, since record.HLC, fn func(crdtstore.Item, bool) error) error {
	for _, e := range s.events {
		if e.Item.Author == author && e.Item.Version.HLC >= since {
			item := e.Item
			item.Value = nil
			if err := fn(item, s.items[item.Path].Version == item.Version); err != nil {
				return err
			}
		}
	}
	return nil
}

func (*snapshot) Outcome(string, record.Version, bool) (crdtstore.Outcome, error) {
	return crdtstore.OutcomeReplaced, nil
}

func (*snapshot) Holds(record.Tag, record.Version) (bool, error) { return true, nil }

func (s *snapshot) Shown(path string) (v record.Version, visible bool, err error) {
	for _, e := range s.events {
		if e.Item.Path == path {
			v, visible = e.Item.Version, e.Type == crdtstore.EventPut
		}
	}
	return v, visible, nil
}

// Stats implements kv.Store.
func (f *Store) Stats() crdtstore.Stats {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return crdtstore.Stats{Entries: int64(len(f.Items)), Blocks: 7, Heads: 2, DiskFree: 1 << 30}
}

// Backup implements kv.Store.
func (f *Store) Backup(context.Context, record.PublicKey, crdtstore.BackupHead, io.Writer, func(done, total int64)) (crdtstore.BackupHead, error) {
	return crdtstore.BackupHead{}, errors.ErrUnsupported
}

// Admins implements kv.Store.
func (f *Store) Admins() acl.Admins { return acl.Admins{} }

// PolicyTaken implements kv.Store.
func (f *Store) PolicyTaken([32]byte) time.Time { return time.Time{} }

// RequestScrub implements kv.Store.
func (f *Store) RequestScrub() error { return nil }

// History implements kv.Store.
func (f *Store) History() crdtstore.History { return crdtstore.History{} }

// Measure implements kv.Store.
func (f *Store) Measure(context.Context) (crdtstore.History, error) {
	return crdtstore.History{}, nil
}

// Compact implements kv.Store.
func (f *Store) Compact(ctx context.Context) (dropped int64, err error) {
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(f.Compacts):
		return 1, nil
	}
}

// Compacting implements kv.Store.
func (f *Store) Compacting() crdtstore.CompactProgress {
	return crdtstore.CompactProgress{Doing: "dropping", Unit: "blocks", Done: 3, Total: 7}
}

// ResetClock implements kv.Store.
func (f *Store) ResetClock(context.Context) (crdtstore.ClockReset, error) {
	return crdtstore.ClockReset{}, nil
}

// RecantAhead implements kv.Store.
func (f *Store) RecantAhead(context.Context, bool) (crdtstore.Recanted, error) {
	return crdtstore.Recanted{}, nil
}

func (s *snapshot) Number() uint64 { return uint64(len(s.events)) }

// Judge implements kv.Store.
func (f *Store) Judge(in *acl.Signed, texts []*acl.Signed) (*acl.Policy, error) {
	return acl.Compile(in.Network, in, texts), nil
}
