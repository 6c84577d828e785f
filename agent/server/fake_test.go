package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

// fakeStore is a map with a log of events.
type fakeStore struct {
	mu      sync.Mutex
	self    record.PublicKey
	items   map[string]crdtstore.Item
	events  []crdtstore.Event
	changed chan struct{} // closed and replaced at every change
	clock   record.HLC
	policy  *acl.Policy
	text    []byte
	fail    error // what Write returns, if set
	listed  atomic.Int64
	relayed []*record.Write

	compacts time.Duration // how long Compact takes
}

func newFakeStore() *fakeStore {
	f := &fakeStore{items: map[string]crdtstore.Item{}, changed: make(chan struct{}), clock: 1 << 16, policy: testPolicy(1, "/")}
	f.self = record.PublicKey{9}
	return f
}

// testPolicy returns a policy that lets the fake store's agent, which it calls web1, and the peers of sampleNetwork replicate,
// and read and write below prefixes.
func testPolicy(serial int, prefixes ...string) *acl.Policy {
	text := fmt.Sprintf("syncagent-policy 1\nserial %d\nidentity web1 %s\n", serial, record.PublicKey{9})
	for name, id := range samplePeers {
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

func (f *fakeStore) WriteEach(ctx context.Context, writes [][]crdtstore.Op) []crdtstore.Written {
	out := make([]crdtstore.Written, len(writes))
	for i, ops := range writes {
		out[i].Version, out[i].Err = f.Write(ctx, ops)
	}
	return out
}

func (f *fakeStore) Write(_ context.Context, ops []crdtstore.Op) (record.Version, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil {
		return record.Version{}, f.fail
	}
	f.clock++
	v := record.Version{HLC: f.clock}
	for _, op := range ops {
		shown, there := f.items[op.Path]
		if op.MustExist && !there {
			return v, fmt.Errorf("delete %s: %w", op.Path, crdtstore.ErrNotFound)
		}
		if op.IfVersion != nil {
			want := *op.IfVersion
			if want.Index == crdtstore.AnyIndex {
				want.Index = shown.Version.Index
			}
			if want != shown.Version {
				return v, fmt.Errorf("write %s: %w", op.Path, crdtstore.ErrPrecondition)
			}
		}
	}
	for i, op := range ops {
		item := crdtstore.Item{
			Path: op.Path, Version: record.Version{HLC: f.clock, Index: uint16(i)}, Author: f.self,
			Mode: op.Mode, Expires: op.Expires, Size: int64(len(op.Value)), Value: bytes.Clone(op.Value),
		}
		e := crdtstore.Event{Type: crdtstore.EventPut, More: i < len(ops)-1, Item: item}
		f.items[op.Path] = item
		if op.Delete {
			delete(f.items, op.Path)
			e.Type, e.Item.Deleted = crdtstore.EventDelete, true
		}
		f.events = append(f.events, e)
	}
	f.ring()
	return v, nil
}

// Upload and Reuse are for large values, which tests of the API give a real store.
func (f *fakeStore) Upload(_ context.Context, path string, r io.Reader) (*crdtstore.Upload, error) {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("upload %s: %w", path, crdtstore.ErrTooLarge)
}

func (f *fakeStore) Reuse(*crdtstore.Item) (*crdtstore.Upload, error) {
	return nil, crdtstore.ErrNotFound
}

func (f *fakeStore) Content(i *crdtstore.Item) io.ReadCloser {
	return io.NopCloser(bytes.NewReader(i.Value))
}

func (f *fakeStore) ring() {
	close(f.changed)
	f.changed = make(chan struct{})
}

type fakeSnapshot struct {
	items  map[string]crdtstore.Item
	cursor string
	listed *atomic.Int64
	events []crdtstore.Event
}

func (f *fakeStore) Snapshot() (Snapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &fakeSnapshot{maps.Clone(f.items), fmt.Sprint(len(f.events)), &f.listed, slices.Clone(f.events)}, nil
}

func (s *fakeSnapshot) Get(path string, value bool) (crdtstore.Item, error) {
	item, ok := s.items[path]
	if !ok {
		return item, fmt.Errorf("get %s: %w", path, crdtstore.ErrNotFound)
	}
	if !value {
		item.Value = nil
	}
	return item, nil
}

func (s *fakeSnapshot) List(prefix string, values bool, fn func(crdtstore.Item) error) error {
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

func (s *fakeSnapshot) Names(prefix string, fn func(crdtstore.Item) error) error {
	return s.List(prefix, false, fn)
}

func (s *fakeSnapshot) Count(prefix string) (n int64, err error) {
	return n, s.List(prefix, false, func(crdtstore.Item) error { n++; return nil })
}

// last returns the last item of each path that lies before a reading of the clock.
func (s *fakeSnapshot) last(prefix string, before record.HLC) map[string]crdtstore.Item {
	last := map[string]crdtstore.Item{}
	for _, e := range s.events {
		if record.Covers(prefix, e.Item.Path) && e.Item.Version.HLC <= before {
			last[e.Item.Path] = e.Item
		}
	}
	return last
}

func (s *fakeSnapshot) Deleted(prefix string, fn func(crdtstore.Item) error) error {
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

func (s *fakeSnapshot) BeforeDelete(prefix string, fn func(crdtstore.Item) error) error {
	return s.Deleted(prefix, func(i crdtstore.Item) error { return fn(s.last(i.Path, i.Version.HLC-1)[i.Path]) })
}

func (s *fakeSnapshot) Changed(prefix string, since time.Time, fn func(crdtstore.Item) error) error {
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

func (s *fakeSnapshot) Version(path string, v record.Version) (crdtstore.Item, error) {
	for _, e := range s.events {
		if e.Item.Path == path && e.Item.Version == v {
			return e.Item, nil
		}
	}
	return crdtstore.Item{}, fmt.Errorf("%s: %w", path, crdtstore.ErrNotFound)
}

func (s *fakeSnapshot) History(path string, values bool) (list []crdtstore.Item, err error) {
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

func (s *fakeSnapshot) Origins(context.Context, []crdtstore.Item) (map[record.ID]record.PublicKey, error) {
	return nil, nil // people sign nothing here
}

func (s *fakeSnapshot) Recent(limit int) (list []crdtstore.Event, err error) {
	for _, e := range slices.Backward(s.events) {
		if len(list) < limit {
			list = append(list, e)
		}
	}
	return list, nil
}

func (s *fakeSnapshot) Cursor() string { return s.cursor }
func (*fakeSnapshot) Close()           {}

func (f *fakeStore) Watch(ctx context.Context, o crdtstore.WatchOptions, fn func(crdtstore.Event) error) error {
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
		f.mu.Lock()
		events, changed := slices.Clone(f.events[next:]), f.changed
		f.mu.Unlock()
		for _, e := range events {
			next++
			e.Cursor = fmt.Sprint(next)
			if e.Type != crdtstore.EventPolicy && !slices.ContainsFunc(o.Prefixes, func(p string) bool { return record.Covers(p, e.Item.Path) }) {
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

func (f *fakeStore) SetPolicy(_ context.Context, signed []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	p, err := acl.ParseSigned(signed)
	if err != nil {
		return err
	}
	if f.policy == nil || f.policy.Serial() < p.Serial {
		f.policy, f.text = acl.Compile(p.Network, p, []*acl.Signed{p}), signed
	}
	return nil
}

// signedPolicy returns a policy with a serial, signed by somebody.
func signedPolicy(serial int) []byte {
	network := record.NetworkID{1}
	return acl.Sign(fmt.Appendf(nil, "syncagent-policy 1\nnetwork %s\nserial %d\n", network, serial), network, clientKey(1))
}

func (f *fakeStore) Policy() *acl.Policy {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.policy
}

func (f *fakeStore) Policies() [][]byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.text == nil {
		return nil
	}
	return [][]byte{f.text}
}

func (f *fakeStore) HLCFor([]string) (record.HLC, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.clock + 1, nil
}

func (f *fakeStore) ModesOf(paths []string) ([]uint16, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	modes := make([]uint16, len(paths))
	for i, path := range paths {
		modes[i] = f.items[path].Mode
	}
	return modes, nil
}

func (f *fakeStore) RelayIf(_ context.Context, w *record.Write, _ [][]byte, _ []crdtstore.Op) (record.Version, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil {
		return record.Version{}, f.fail
	}
	f.relayed = append(f.relayed, w)
	return record.Version{HLC: w.HLC, Write: w.ID()}, nil
}

func (s *fakeSnapshot) Preview(_ context.Context, next *acl.Policy, fn func(crdtstore.PathChange) error) (map[string]acl.Live, error) {
	return map[string]acl.Live{"/b": {Paths: 2, Unseen: 1}, "/a": {Paths: 3}}, s.List("/", false, func(i crdtstore.Item) error {
		if next.MayReadPath(i.Author, i.Path) {
			return nil
		}
		return fn(crdtstore.PathChange{Path: i.Path, Now: &i, Lost: &i.Version})
	})
}

func (s *fakeSnapshot) Written(_ context.Context, author record.PublicKey, since record.HLC, fn func(crdtstore.Item, bool) error) error {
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

func (*fakeSnapshot) Outcome(string, record.Version, bool) (crdtstore.Outcome, error) {
	return crdtstore.OutcomeReplaced, nil
}

func (*fakeSnapshot) Holds(record.Tag, record.Version) (bool, error) { return true, nil }

func (s *fakeSnapshot) Shown(path string) (v record.Version, visible bool, err error) {
	for _, e := range s.events {
		if e.Item.Path == path {
			v, visible = e.Item.Version, e.Type == crdtstore.EventPut
		}
	}
	return v, visible, nil
}

func (f *fakeStore) Stats() crdtstore.Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	return crdtstore.Stats{Entries: int64(len(f.items)), Blocks: 7, Heads: 2, DiskFree: 1 << 30}
}

var errBroken = errors.New("broken")

func (f *fakeStore) Backup(context.Context, record.PublicKey, crdtstore.BackupHead, io.Writer, func(done, total int64)) (crdtstore.BackupHead, error) {
	return crdtstore.BackupHead{}, errors.ErrUnsupported
}

func (f *fakeStore) PolicyTaken([32]byte) time.Time { return time.Time{} }

func (f *fakeStore) RequestScrub() error { return nil }

func (f *fakeStore) History() crdtstore.History { return crdtstore.History{} }
func (f *fakeStore) Measure(context.Context) (crdtstore.History, error) {
	return crdtstore.History{}, nil
}
func (f *fakeStore) Compact(ctx context.Context) (dropped int64, err error) {
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(f.compacts):
		return 1, nil
	}
}

func (f *fakeStore) Compacting() crdtstore.CompactProgress {
	return crdtstore.CompactProgress{Doing: "dropping", Unit: "blocks", Done: 3, Total: 7}
}

func (f *fakeStore) ResetClock(context.Context) (crdtstore.ClockReset, error) {
	return crdtstore.ClockReset{}, nil
}

func (s *fakeSnapshot) Number() uint64 { return uint64(len(s.events)) }

func (f *fakeStore) Judge(in *acl.Signed, texts []*acl.Signed) (*acl.Policy, error) {
	return acl.Compile(in.Network, in, texts), nil
}
