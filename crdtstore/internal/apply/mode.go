package apply

import (
	"errors"
	"fmt"
	"io/fs"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// NoMode in Op.Mode stands for no permission bits: a mirror uses its default.
const NoMode = 0xffff

// ErrAskMode refuses a write until Op.Before is set, which takes too long for a turn: other hosts may know the mode that a put keeps, or
// the old value has to be searched for a private key.
var ErrAskMode = errors.New("the mode of the version before is not known here")

// KeepsMode reports whether the result of the operation depends on the mode that its path has.
func (op *Op) KeepsMode() bool {
	return !op.Delete && (op.Mode == 0 || op.Narrow || op.offersMode() || op.publishesKey())
}

// publishesKey reports whether a mirror sends a private key with a public mode. At a private path, that mode comes from a chmod. At any
// other, nobody has named it for the key.
func (op *Op) publishesKey() bool {
	return op.Mirrored && !op.Past && op.Mode&0o004 != 0 && op.HasKey()
}

// HasKey reports whether the value has a private key.
func (op *Op) HasKey() bool {
	return filemode.HasKey(op.Value) || (op.Upload != nil && op.Upload.Key.Found)
}

// offersMode reports whether Mode is that of a published file, which nobody has named. A mirror sends a mode such as 0644 only after a chmod, which names it.
func (op *Op) offersMode() bool {
	seesNoValue := op.Mirrored && !op.Past && op.IfVersion != nil && op.IfVersion.IsZero()
	return seesNoValue && op.Mode != NoMode && op.Mode&0o004 != 0 && filemode.Of(fs.FileMode(op.Mode), 0) == op.Mode
}

// modeWrite returns what the operation says about its mode.
func (op *Op) modeWrite() filemode.Write {
	w := filemode.Write{Narrow: op.Narrow, Recognised: op.Recognised, Key: op.KeepsMode() && !op.Past && op.HasKey()}
	if op.Mode != NoMode {
		w.Mode = op.Mode
	}
	switch {
	case op.Restores:
		w.Origin = filemode.Stored
	case op.Mode != 0 && !op.offersMode():
		w.Origin = filemode.Named
	}
	return w
}

// setMode gives a put that names no mode the one that follows from its path. The turn does this, not the caller, since the mode may
// have changed in between.
func (t *Turn) setMode(op *Op, made *madeEntry, p *pathState, r *view.Rules) error {
	if !op.KeepsMode() {
		return nil
	}
	in, err := t.inherit(p, *r)
	if err != nil {
		return err
	}
	_, _, ofRollout := record.CutRollout(op.Path)
	noFile := op.Past || ofRollout || record.Reserved(op.Path)
	switch {
	case noFile, !t.loop.AsksModes:
		if in.Ask {
			in.Mode, _, err = view.LastMode(p.slots, r, t.read)
		}
		if in.State != filemode.Present {
			in.State = filemode.Absent
		}
	case in.Final():
	case op.Before == nil:
		return ErrAskMode
	default:
		in.Before = *op.Before
	}
	if err != nil {
		return err
	}
	switch {
	case noFile:
		in.Ended = false
	case !made.mode.Key || !in.Public():
	case op.Before == nil:
		return ErrAskMode
	default:
		in.Keyless = op.Before.Keyless || !op.Before.Public() // if it has become public since, nobody has searched it
	}
	w := made.mode
	if in.Known() && !filemode.Private(in.Mode) && op.publishesKey() {
		w.Origin = filemode.Found
	}
	d := filemode.Decide(w, in.Before)
	if err := d.Refusal.Err(); err != nil {
		return fmt.Errorf("%s: %w", op.Path, err)
	}
	if d.Mode != made.Mode || d.Recognised != made.Marks().Recognised {
		made.Mode = d.Mode
		made.SetMarks(record.Marks{Recognised: d.Recognised, Reload: op.Reload})
		made.encode()
	}
	return nil
}

// inherit is view.Inherit. It loads the whole path only if its highest slots do not give the answer.
func (t *Turn) inherit(p *pathState, r view.Rules) (view.Inherited, error) {
	r.Unsynced = t.loop.FirstSync.Pending()
	r.Unobtainable = t.loop.Unobtainable(t.policy)
	floor, _ := t.erased.Items.Floor(p.key)
	in, err := view.Inherit(p.slots, &r, t.read, !floor.IsZero())
	if err != nil || p.whole || (in.Found && !in.Ask) {
		return in, err
	}
	if _, err := t.path(p.key, true); err != nil {
		return in, err
	}
	return view.Inherit(p.slots, &r, t.read, !floor.IsZero())
}
