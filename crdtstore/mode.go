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

// HeldModes returns what this agent itself knows of the modes of paths.
func (s *Store) HeldModes(paths []string) ([]PathMode, error) {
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
	}
	return modes, failed
}

// ModesOf is HeldModes with the help of other hosts. It may block for some seconds.
func (s *Store) ModesOf(ctx context.Context, paths []string) ([]filemode.Before, error) {
	patience := modePatience
	if end, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(end)/2) // the caller must still get the answer
	}
	return s.modesOf(ctx, paths, patience)
}

func (s *Store) modesOf(ctx context.Context, paths []string, patience time.Duration) ([]filemode.Before, error) {
	modes := make([]filemode.Before, len(paths))
	settled := make([]bool, len(paths))
	deadline := time.Now().Add(patience)
	for delay := 10 * time.Millisecond; ; delay *= 2 {
		held, err := s.HeldModes(paths)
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
			told = s.options.AskModes(ctx, open)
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
	var paths []string
	for i := range ops {
		if ops[i].KeepsMode() {
			keeping, paths = append(keeping, &ops[i]), append(paths, ops[i].Path)
		}
	}
	var modes []filemode.Before
	var err error
	if ops[0].Mirrored { // a mirror has other files to see to, and tries again
		modes, err = s.modesOf(ctx, paths, 0)
	} else {
		modes, err = s.ModesOf(ctx, paths)
	}
	if err != nil {
		return record.Version{}, err
	}
	for i, op := range keeping {
		op.Before = &modes[i]
	}
	return s.writeOnce(ctx, ops)
}
