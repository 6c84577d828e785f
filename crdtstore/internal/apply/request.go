package apply

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"syncagent/crdtstore/chunks"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// Op is one change of a write.
type Op struct {
	Path   string
	Delete bool
	Value  []byte         // at most record.MaxInlineValue bytes
	Upload *chunks.Upload // in place of Value: of any size; must stay open until Write returns
	// Mode holds permission bits. With 0 the path keeps the bits that it has, or had before it was deleted or expired, so
	// that a key that is renewed keeps its mode. NoMode removes them. A private key at a new path gets 0600; see filemode.Decide.
	Mode    uint16
	Expires time.Time
	// IfVersion, when not nil, must be the version this agent shows for the path; the zero version means "not there".
	// An index of record.AnyIndex matches any slot of the write.
	IfVersion *record.Version
	// MustExist refuses the write with ErrNotFound when this agent shows nothing at the path.
	MustExist bool
	// Mirrored marks the edit of a mirror, whose condition is what it last saw: a path that this agent may not read counts as empty,
	// unless the edit would delete what another host has written. For other operations, a condition on such a path is an UnknownError.
	Mirrored bool
	// Narrow keeps the path's mode if Mode would let more users read or write the mirrored file.
	Narrow bool
	// Restores, beside Narrow, says that Mode is that of an earlier version. Nobody has named it, so it closes no public path.
	Restores bool
	// Recognised, beside Mode, marks the value as private only because it has a key: see filemode.Decision.
	Recognised bool
	// Reload has mirrors run their commands for the value even if they have its bytes already.
	Reload bool
	// Before is set by the store, after ErrAskMode.
	Before *filemode.Before
	// Past adds the value to the path's history alone, just below the version in IfVersion. It is for the only operation of a write.
	Past bool
	// Complete, in the first operation of a write, says that no other write belongs with it: see record.HLC.Complete.
	Complete bool
	// Registration marks the value or delete as one that a host keeps about itself: see record.Entry.IsRegistration.
	Registration bool
}

// Write is a caller that waits for its write. The caller's goroutine has done everything that needs no rows.
type Write struct {
	ops    []Op
	relay  *record.Write // signed by a client; then ops has only its conditions, if any
	made   []madeEntry   // one for each slot
	Done   chan Written
	chunks *chunks.Store // holds the pins from when the request is made until the answer
	pins   []chunks.Ref  // of large values
}

// Written is the answer to a write.
type Written struct {
	Version record.Version
	Err     error
}

// madeEntry is an entry of a local write and its slot.
type madeEntry struct {
	*record.Entry
	bytes []byte
	slot  record.Slot
	mode  filemode.Write
}

func (m *madeEntry) encode() { m.bytes, m.slot.Entry = m.Encode(), m.ID() }

// NewWrite checks operations and makes their entries.
func (l *Loop) NewWrite(ops []Op) (*Write, error) {
	if err := checkOps(ops); err != nil {
		return nil, err
	}
	req := &Write{ops: ops, made: make([]madeEntry, len(ops)), Done: make(chan Written, 1)}
	for i := range ops {
		e, err := l.entry(&ops[i])
		if err != nil {
			return nil, err
		}
		req.made[i] = madeEntry{Entry: e, slot: record.Slot{Tags: l.Network.Tags(e.Path)}, mode: ops[i].modeWrite()}
		req.made[i].encode()
		if u := ops[i].Upload; u != nil {
			req.pins = append(req.pins, u.Pins...)
		}
	}
	return l.pin(req)
}

// checkOps checks what needs no rows.
func checkOps(ops []Op) error {
	if len(ops) == 0 {
		return fmt.Errorf("%w: a write of nothing", ErrTooLarge)
	}
	if len(ops) > record.MaxSlots {
		return fmt.Errorf("%w: %d paths in one write, the limit is %d", ErrTooLarge, len(ops), record.MaxSlots)
	}
	seen := make(map[string]bool, len(ops))
	total := 0
	for i := range ops {
		op := &ops[i]
		if err := record.CheckPath(op.Path); err != nil {
			return err
		}
		if seen[op.Path] {
			return &record.PathError{Path: op.Path, Reason: "named twice in one write"}
		}
		seen[op.Path] = true
		if op.Past && (len(ops) > 1 || op.IfVersion == nil || op.IfVersion.HLC == 0) {
			return &record.PathError{Path: op.Path, Reason: "a value of the past is written alone, below a version that is named"}
		}
		if op.Upload != nil && op.Upload.Path != op.Path {
			return &record.PathError{Path: op.Path, Reason: "the value was uploaded for another path"}
		}
		if len(op.Value) > record.MaxInlineValue {
			return fmt.Errorf("%w: the value of %s is %d bytes, the limit is %d", ErrTooLarge, op.Path, len(op.Value), record.MaxInlineValue)
		}
		if op.Mode > record.MaxMode && op.Mode != NoMode {
			return fmt.Errorf("%w: mode %#o of %s, the limit is 0777", ErrTooLarge, op.Mode, op.Path)
		}
		total += len(op.Path) + len(op.Value) + 64
		if total > record.MaxWriteBytes {
			return fmt.Errorf("%w: more than %d MiB in one write", ErrTooLarge, record.MaxWriteBytes>>20)
		}
	}
	return nil
}

// entry makes the entry for an operation.
func (l *Loop) entry(op *Op) (*record.Entry, error) {
	e := &record.Entry{Kind: record.KindPut, Path: op.Path, Value: op.Value}
	if op.Mode != NoMode {
		e.Mode = op.Mode
	}
	if u := op.Upload; u != nil {
		e.Value = u.Value
		if u.List.Size > 0 {
			e.Kind, e.Value = record.KindChunked, u.List.Encode()
		}
	}
	if op.Delete {
		e.Kind, e.Mode, e.Value = record.KindDelete, 0, nil
	} else if !op.Expires.IsZero() {
		e.Expires = uint64(max(op.Expires.UnixMilli(), 1))
	}
	if _, err := l.Rand.Read(e.Salt[:]); err != nil {
		return nil, fmt.Errorf("make salt: %w", err)
	}
	if op.Registration {
		e.MarkRegistration()
	}
	if op.Recognised || op.Reload {
		e.SetMarks(record.Marks{Recognised: op.Recognised, Reload: op.Reload})
	}
	return e, nil
}

// NewRelay makes the request to publish a write that a client signed. It checks what needs no rows.
func (l *Loop) NewRelay(w *record.Write, entries [][]byte, conditions []Op) (*Write, error) {
	bad := func(format string, args ...any) (*Write, error) {
		return nil, fmt.Errorf("%w: %s", record.ErrFormat, fmt.Sprintf(format, args...))
	}
	// It will be part of a block and must parse there.
	if parsed, err := record.ParseWrite(w.Append(nil), l.Self); err != nil {
		return nil, err
	} else if parsed.Sig == nil || !parsed.Verify(l.Network) {
		return bad("invalid signature of the author")
	}
	if len(entries) != len(w.Slots) {
		return bad("%d entries for %d slots", len(entries), len(w.Slots))
	}
	req, total := &Write{ops: conditions, relay: w, made: make([]madeEntry, len(entries)), Done: make(chan Written, 1)}, 0
	for i, data := range entries {
		e, err := record.ParseEntry(data)
		if err != nil {
			return nil, err
		}
		if e.ID() != w.Slots[i].Entry || !w.Slots[i].Matches(l.Network, e.Path) {
			return bad("entry %d does not belong to its slot", i)
		}
		total += len(data)
		if total > record.MaxWriteBytes {
			return nil, fmt.Errorf("%w: more than %d MiB in one write", ErrTooLarge, record.MaxWriteBytes>>20)
		}
		l, _ := e.Chunks()
		req.pins = append(req.pins, chunks.Refs(w.Slots[i].PathKey(), l.Chunks)...)
		req.made[i] = madeEntry{Entry: e, bytes: data, slot: w.Slots[i]}
	}
	return l.pin(req)
}

// bytes returns the size of all entries.
func (r *Write) bytes() (n int) {
	for i := range r.made {
		n += len(r.made[i].bytes)
	}
	return n
}

// Submit sends a write to the loop. The loop keeps its pins, since it may take the request after the caller has given up.
func (l *Loop) Submit(ctx context.Context, req *Write) error {
	err := l.Send(ctx, req)
	if err != nil {
		l.Chunks.Unpin(req.pins)
	}
	return err
}

// Committed waits for the answer to a write that was submitted.
func (l *Loop) Committed(ctx context.Context, req *Write) (record.Version, error) {
	r, err := Await(ctx, l, req.Done)
	return r.Version, cmp.Or(err, r.Err)
}

// pin keeps the chunks of a request until its answer. It fails if one of them is not stored: the write of a client may name any chunk.
func (l *Loop) pin(req *Write) (*Write, error) {
	req.chunks = l.Chunks
	l.Chunks.Pin(req.pins)
	for _, ref := range req.pins {
		if !l.Chunks.Check(ref) {
			l.Chunks.Unpin(req.pins)
			return nil, fmt.Errorf("%w: chunk %s of a large value is not here; upload the value again", record.ErrFormat, ref.ID)
		}
	}
	return req, nil
}

// answer ends the request. Its chunks are pinned by slots now, or not needed.
func (r *Write) answer(result Written) {
	if r.pins != nil {
		r.chunks.Unpin(r.pins)
	}
	r.Done <- result
}
