package mirrors

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/kv"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// maxReadings is how often View reads until nothing changes meanwhile.
const maxReadings = 20

// View implements template.Store. The agent reads one snapshot, however fast values change.
//
// Over HTTP no state outlives a call. But if two readings in a row see the same versions, each path had its version from the first
// reading to the second: all of them are of the state in between.
func (s Source) View(ctx context.Context, fn func(template.Reader) error) (cursor string, err error) {
	if s.direct != nil {
		return s.direct.View(func(state *kv.Direct) error { return fn(newReader(ctx, Source{direct: state})) })
	}
	var before map[string]record.Version
	for range maxReadings {
		cursor, err := s.cursor(ctx)
		if err != nil {
			return "", err
		}
		r := newReader(ctx, s)
		if err := fn(r); err != nil {
			return "", err
		}
		if before != nil && maps.Equal(before, r.seen) {
			return cursor, nil
		}
		before = r.seen
	}
	return "", errors.New("the values change all the time")
}

// cursor returns the cursor of the present state.
func (s Source) cursor(ctx context.Context) (string, error) {
	cursor, err := s.agent().Entries(ctx, &apiv1.ListRequest{Prefix: cmp.Or(s.Prefix, "/")}, func(*apiv1.Entry) error { return errFirst })
	if errors.Is(err, errFirst) {
		err = nil
	}
	return cursor, err
}

var errFirst = errors.New("the cursor comes with the first entry")

// reader reads values for a template, and notes what it saw.
type reader struct {
	ctx   context.Context
	store Source
	seen  map[string]record.Version // zero: there was nothing
}

func newReader(ctx context.Context, s Source) *reader {
	return &reader{ctx: ctx, store: s, seen: map[string]record.Version{}}
}

// value reads a value whole, and notes its version.
func (r *reader) value(f mirror.File, content io.Reader) (template.Value, error) {
	r.seen[f.Path] = f.Version
	text, err := io.ReadAll(io.LimitReader(content, template.MaxText+1))
	return template.Value{Path: f.Path, Version: f.Version, Mode: f.Mode, Text: string(text)}, err
}

// Get implements template.Reader.
func (r *reader) Get(path string) (v template.Value, there bool, err error) {
	r.seen[path] = record.Version{}
	err = r.store.Fetch(r.ctx, map[string]record.Version{path: {}}, func(f mirror.File, content io.Reader) (err error) {
		there = true
		v, err = r.value(f, content)
		return err
	})
	return v, there, err
}

// List implements template.Reader.
func (r *reader) List(prefix string, texts bool, fn func(template.Value) error) error {
	var large []string // their texts are not in the list
	_, err := r.store.agent().Entries(r.ctx, &apiv1.ListRequest{Prefix: prefix, Values: texts}, func(e *apiv1.Entry) error {
		if texts && e.GetLarge() {
			large = append(large, e.GetPath())
			return nil
		}
		f, err := fileOf(e)
		if err != nil {
			return err
		}
		v, _ := r.value(f, bytes.NewReader(e.GetValue())) // reading memory does not fail
		return fn(v)
	})
	if err != nil {
		return err
	}
	for _, path := range large {
		v, there, err := r.Get(path)
		if there && err == nil {
			err = fn(v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
