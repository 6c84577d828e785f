package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filemode"
)

// shown describes the current value of a path, as far as an import compares it. The zero value means that the path has none.
type shown struct {
	sum      [sha256.Size]byte
	mode     uint32
	version  string
	expires  int64 // in Unix milliseconds; 0: never
	outdated bool  // a newer version is on its way: even the same content has to be written
	keyless  bool  // the value is small and public, and has no private key

	recognised   bool // see filemode.Decision
	registration bool
}

// shownBy describes an entry, which has its value unless that is large.
func shownBy(e *apiv1.Entry) shown {
	s := shown{sum: sha256.Sum256(e.GetValue()), mode: e.GetMode(), version: e.GetVersion()}
	s.expires = e.GetExpires().AsTime().UnixMilli()
	s.outdated, s.recognised = e.GetOutdated(), e.GetRecognised()
	s.registration = e.GetRegistration()
	if e.GetLarge() {
		copy(s.sum[:], e.GetLargeId())
	} else if !filemode.Private(s.mode) {
		s.keyless = !filemode.HasKey(e.GetValue())
	}
	return s
}

// incoming is a value of the input.
type incoming struct {
	*convert.Value
	content []byte // nil if it is large
	hasKey  bool
}

func newIncoming(v *convert.Value, content []byte) incoming {
	return incoming{Value: v, content: content, hasKey: filemode.HasKey(content)}
}

// ask returns what the store shows of paths. Changes of them that were collected are written first.
func (i *Importer) ask(ctx context.Context, paths []string) (map[string]shown, error) {
	have := make(map[string]shown, len(paths))
	for _, path := range paths {
		have[path] = shown{}
	}
	if i.stored != nil {
		for _, path := range paths {
			have[path] = i.stored.values[path]
		}
		return have, nil
	}
	for _, op := range i.Writer.Collected() {
		if _, again := have[op.GetPut().GetPath()]; again {
			if err := i.Writer.Flush(ctx); err != nil {
				return nil, err
			}
			break
		}
	}
	request := &apiv1.ListRequest{Prefix: i.prefix, Paths: paths, Values: true, Check: apiv1.Check_CHECK_ARRIVED}
	judge := func(*apiv1.Gaps) error { return nil }
	if i.DryRun { // a preview would show a hidden value as a new one
		request.Check = apiv1.Check_CHECK_ALL
		judge = func(gaps *apiv1.Gaps) error { return api.HiddenError(i.prefix, gaps) }
	}
	cursor, err := i.Agent.CheckedEntries(ctx, request, judge, func(e *apiv1.Entry) error {
		have[e.GetPath()] = shownBy(e)
		return nil
	})
	i.intent.cursor = cmp.Or(i.intent.cursor, cursor)
	return have, err
}

// after sets the mode and expiry of a put to a path that shows old, and returns what the path shows afterwards.
func after(put *apiv1.PutRequest, v *convert.Value, old shown, sum [sha256.Size]byte, mode *batch.ModeChange) shown {
	next := shown{sum: sum, mode: old.mode, version: old.version, keyless: old.keyless, recognised: old.recognised}
	if !v.Expires.IsZero() {
		put.Expiry = &apiv1.PutRequest_Expires{Expires: timestamppb.New(v.Expires)}
		next.expires = v.Expires.UnixMilli()
	}
	mode.Apply(put)
	if mode.Sets {
		next.mode, next.recognised = uint32(mode.Mode), put.GetRecognised()
	}
	return next
}

// endsPermanent reports whether a value that never expires would get an expiry for which there is only the word of a list.
func endsPermanent(v *convert.Value, old shown) bool {
	return v.OnlyListed && old != (shown{}) && old.expires == 0
}

// modeOf returns the mode that a put gives its path, 0 for none. With nil the path keeps its mode.
func modeOf(put *apiv1.PutRequest) *uint32 {
	if put.GetDefaultMode() {
		return new(uint32(0))
	}
	return put.Mode
}

// keep counts a value that the store has already.
func (i *Importer) keep(put *apiv1.PutRequest, v *convert.Value, old shown, mode *batch.ModeChange) {
	i.report.Unchanged++
	i.modes.Warn(i.modeWarning(v, mode, false), mode)
	if i.Waiter != nil {
		i.Waiter.Expect(put.GetPath(), old.version)
	}
	if i.rehearsal != nil {
		i.rehearsal.wanted[put.GetPath()] = old
	}
	i.intend(put, old.sum)
}

// put takes a value, which is written unless the store has the same content and mode.
func (i *Importer) put(ctx context.Context, path string, v *convert.Value) error {
	small, large, err := batch.ReadValue(v.Content)
	if err != nil {
		return i.unreadable(path, v, err)
	}
	if why := i.whyNotTheFile(ctx, path, v, small); why != nil {
		return i.skip(path, v.Name, why)
	}
	i.empty = false
	i.census.add(path)
	if large != nil {
		return i.putLarge(ctx, path, v, large)
	}
	i.waits[path] = newIncoming(v, small)
	i.bytes += len(small)
	if len(i.waits) == batch.MaxPaths || i.bytes > batch.MaxBytes {
		return i.compareBatch(ctx)
	}
	return nil
}

// compareBatch compares the values that wait, and collects those that differ for the next write.
func (i *Importer) compareBatch(ctx context.Context) error {
	if len(i.waits) == 0 {
		return nil
	}
	paths := slices.Sorted(maps.Keys(i.waits))
	have, err := i.ask(ctx, paths)
	if err != nil {
		return err
	}
	paths, err = i.withoutRegistered(ctx, paths, have)
	if err != nil {
		return err
	}
	for _, path := range paths {
		if v := i.waits[path]; endsPermanent(v.Value, have[path]) {
			if err := i.skip(path, v.Name, convert.ErrListedPermanent); err != nil {
				return err
			}
		}
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return endsPermanent(i.waits[path].Value, have[path]) })
	maps.DeleteFunc(i.waits, func(path string, _ incoming) bool {
		_, stays := slices.BinarySearch(paths, path)
		return !stays
	})
	modes, err := i.decideModes(ctx, i.waits, have)
	if err != nil {
		return err
	}
	for _, path := range paths {
		v, old := i.waits[path], have[path]
		put := &apiv1.PutRequest{Path: path, Value: v.content}
		next := after(put, v.Value, old, sha256.Sum256(v.content), modes[path])
		if next == old {
			i.keep(put, v.Value, old, modes[path])
			continue
		}
		if err := i.sendPending(ctx, false); err != nil {
			return err
		}
		i.report.Written++
		i.noteMode(v.Value, modes[path])
		i.intend(put, next.sum)
		i.rehearsePut(put, v.Value, old, next, int64(len(v.content)))
		if i.Differ != nil {
			_, err = i.diffPut(ctx, put, v.Value, bytes.NewReader(v.content))
		} else {
			err = i.Writer.Change(ctx, "put", path, len(v.content), batch.PutOps(put)[0])
		}
		if err != nil {
			return err
		}
	}
	i.bytes = 0
	clear(i.waits)
	return nil
}
