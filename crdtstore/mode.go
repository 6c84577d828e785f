package crdtstore

import (
	"context"
	"slices"
	"time"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// A put without a mode keeps that of its path. The mode is part of the value, so a host that may only write does not have it, not even
// for its own values once it was rebuilt. Such a host asks others, and refuses the put if none knows.

// ErrModeUnknown refuses a put that names no mode, and that could open a private value.
var ErrModeUnknown = filemode.ErrUnknown

// PathMode is what a host knows of the mode that a put would keep.
type PathMode = view.Inherited

// modePatience is how long a put waits for a host that knows its mode, which may be connecting or still fetching the value.
const modePatience = 2 * time.Second

// HeldModes returns what this agent itself knows of the modes of paths. Keyed are those whose new value has a private key: only their
// old values are read.
func (s *Store) HeldModes(paths []string, keyed ...string) ([]PathMode, error) {
	n, err := s.Snapshot()
	if err != nil {
		return nil, err
	}
	defer n.Close()
	var failed error
	rules := n.lookupRules(&failed)
	modes := make([]PathMode, len(paths))
	for i, path := range paths {
		key := s.network.PathKey(path)
		slots, err := n.slots(key)
		if err != nil {
			return nil, err
		}
		floor, _ := n.erasures.Floor(key)
		modes[i], err = view.Inherit(slots, rules, n.read, !floor.IsZero())
		if err != nil {
			return nil, err
		}
		if m := &modes[i]; m.Public() && slices.Contains(keyed, path) {
			m.Keyless = !s.holdsKey(m.Last, n.read)
		}
	}
	return modes, failed
}

// holdsKey reports whether the value of a slot has a private key. One that has expired or cannot be read has none, so that a put with
// a key has to name its mode.
func (s *Store) holdsKey(slot *view.Slot, read view.Reader) bool {
	if slot.Chunked {
		value := s.Content(&Item{Path: slot.Path, Version: slot.Version, Chunks: slot.Chunks})
		defer value.Close() //nolint:errcheck // read only
		found, _ := filemode.ReadsKey(value)
		return found
	}
	c, err := slot.Read(read)
	return err == nil && filemode.HasKey(c.Entry.Value)
}

// ModesOf returns what paths have before a put, with the help of other hosts. Keyed is as for HeldModes.
// It may block for some seconds.
func (s *Store) ModesOf(ctx context.Context, paths []string, keyed ...string) ([]filemode.Before, error) {
	patience := modePatience
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/2) // the caller must still get the answer
	}
	return s.modesOf(ctx, paths, keyed, patience)
}

func (s *Store) modesOf(ctx context.Context, paths, keyed []string, patience time.Duration) ([]filemode.Before, error) {
	modes := make([]filemode.Before, len(paths))
	settled := make([]bool, len(paths))
	deadline := time.Now().Add(patience)
	for delay := 10 * time.Millisecond; ; delay *= 2 {
		held, err := s.HeldModes(paths, keyed...)
		if err != nil {
			return nil, err
		}
		open := map[string]record.Version{}
		for i, h := range held {
			if h.Ask && !settled[i] {
				open[paths[i]] = h.Latest
			}
		}
		var told map[string]filemode.Before
		if len(open) > 0 && s.options.AskModes != nil {
			told = s.options.AskModes(ctx, open, keyed)
		}
		for i, h := range held {
			answer, answered := told[paths[i]]
			switch {
			case settled[i]:
			case answered:
				modes[i], settled[i] = answer, true
			default:
				modes[i], settled[i] = h.Before, h.Final() || h.State == filemode.Absent
			}
		}
		left := time.Until(deadline)
		if !slices.Contains(settled, false) || left <= 0 || !pause.For(ctx, min(delay, left)) {
			return modes, ctx.Err()
		}
	}
}

// writeWithModes repeats a write that has failed with apply.ErrAskMode.
func (s *Store) writeWithModes(ctx context.Context, ops []Op) (record.Version, error) {
	ops = slices.Clone(ops)
	var keeping []*Op
	var paths, keyed []string
	for i := range ops {
		if !ops[i].KeepsMode() {
			continue
		}
		keeping, paths = append(keeping, &ops[i]), append(paths, ops[i].Path)
		if ops[i].HasKey() {
			keyed = append(keyed, ops[i].Path)
		}
	}
	var modes []filemode.Before
	var err error
	if ops[0].Mirrored { // a mirror has other files to see to, and tries again
		modes, err = s.modesOf(ctx, paths, keyed, 0)
	} else {
		modes, err = s.ModesOf(ctx, paths, keyed...)
	}
	if err != nil {
		return record.Version{}, err
	}
	for i, op := range keeping {
		op.Before = &modes[i]
	}
	return s.writeOnce(ctx, ops)
}
