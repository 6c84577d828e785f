package writer

import (
	"context"
	"io"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/filemode"
)

// Sides finds the versions that a restore may write only with a flag, before it writes any: those that are private or have a key,
// and whose paths are public.
type Sides struct {
	writer  *Writer
	modes   batch.Modes
	waiting []*batch.ModeChange
	flagged map[string]*batch.ModeChange // by path: the flag decides the mode
	refusal error                        // with which a dry run ends
}

// NewSides returns the Sides of a restore with these flags.
func (w *Writer) NewSides(flags batch.ModeFlags) *Sides {
	return &Sides{writer: w, modes: batch.Modes{ModeFlags: flags}, flagged: map[string]*batch.ModeChange{}}
}

// Add takes a version that is to be restored.
func (s *Sides) Add(ctx context.Context, env *cli.Env, old *apiv1.Entry) (err error) {
	if old.GetDeleted() || old.GetDropped() {
		return nil
	}
	source := filemode.Write{Origin: filemode.Stored, Mode: uint16(old.GetMode()), Narrow: true, Recognised: old.GetRecognised()}
	if !source.Private() || s.modes.Keep {
		source.Key, err = StoredKey(ctx, env, old)
	}
	if err != nil || (!source.Private() && !source.Key) {
		return err
	}
	s.waiting = append(s.waiting, &batch.ModeChange{Path: old.GetPath(), Source: source})
	if len(s.waiting) < batch.MaxPaths {
		return nil
	}
	return s.decide(ctx)
}

func (s *Sides) decide(ctx context.Context) error {
	if err := s.writer.DecideModes(ctx, &s.modes, s.waiting...); err != nil {
		return err
	}
	for _, c := range s.waiting {
		if filemode.Decide(c.Source, c.Before).Refusal != filemode.Accepted {
			s.flagged[c.Path] = c
		}
	}
	s.waiting = nil
	return nil
}

// Finish returns the refusal of the versions that were added. A dry run lists its changes first.
func (s *Sides) Finish(ctx context.Context) error {
	if err := s.decide(ctx); err != nil {
		return err
	}
	if s.writer.DryRun {
		s.refusal = batch.WouldRefuse(s.modes.Refusal(""))
		return nil
	}
	return batch.Unchanged(s.modes.Refusal(""))
}

// Refusal returns the error with which a dry run ends, or nil.
func (s *Sides) Refusal() error { return s.refusal }

// Put returns a put without a value, with the expiry of an earlier version, and with its mode unless a flag decides that.
func (s *Sides) Put(old *apiv1.Entry) (put *apiv1.PutRequest, flagged bool) {
	put = &apiv1.PutRequest{Path: old.GetPath()}
	if old.GetExpires() != nil {
		put.Expiry = &apiv1.PutRequest_Expires{Expires: old.GetExpires()}
	}
	if c := s.flagged[old.GetPath()]; c != nil {
		c.Apply(put)
		return put, true
	}
	put.Mode, put.Recognised, put.Narrow = old.Mode, old.GetRecognised(), true
	return put, false
}

// StoredKey reports whether a version has a private key. It downloads one whose entry lacks the value.
func StoredKey(ctx context.Context, env *cli.Env, e *apiv1.Entry) (found bool, err error) {
	if e.Value != nil || e.GetSize() == 0 {
		return filemode.HasKey(e.GetValue()), nil
	}
	err = env.Download(ctx, e.GetPath(), e.GetVersion(), func(_ *apiv1.Entry, content io.Reader) (err error) {
		found, err = filemode.ReadsKey(content)
		return err
	})
	return found, err
}
