package valuecmd

import (
	"context"
	"io"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
)

// sides finds the versions that a restore may write only with a flag, before it writes any: those that are private or have a key,
// and whose paths are public.
type sides struct {
	writer  *writer.Writer
	modes   batch.Modes
	waiting []*batch.ModeChange
	flagged map[string]*batch.ModeChange // by path: the flag decides the mode
	refusal error                        // with which a dry run ends
}

func newSides(w *writer.Writer, flags batch.ModeFlags) *sides {
	return &sides{writer: w, modes: batch.Modes{ModeFlags: flags}, flagged: map[string]*batch.ModeChange{}}
}

// add takes a version that is to be restored.
func (s *sides) add(ctx context.Context, env *cli.Env, old *apiv1.Entry) (err error) {
	if old.GetDeleted() || old.GetDropped() {
		return nil
	}
	source := filemode.Write{Origin: filemode.Stored, Mode: uint16(old.GetMode()), Narrow: true, Recognised: old.GetRecognised()}
	if !source.Private() || s.modes.Keep {
		source.Key, err = storedKey(ctx, env, old)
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

func (s *sides) decide(ctx context.Context) error {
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

// finish returns the refusal of the versions that were added. A dry run lists its changes first.
func (s *sides) finish(ctx context.Context) error {
	if err := s.decide(ctx); err != nil {
		return err
	}
	if s.writer.DryRun {
		s.refusal = batch.WouldRefuse(s.modes.Refusal(""))
		return nil
	}
	return batch.Unchanged(s.modes.Refusal(""))
}

// put returns a put without a value, with the expiry of an earlier version, and with its mode unless a flag decides that.
func (s *sides) put(old *apiv1.Entry) (put *apiv1.PutRequest, flagged bool) {
	put = putLike(old.GetPath(), old)
	if c := s.flagged[old.GetPath()]; c != nil {
		c.Apply(put)
		return put, true
	}
	put.Mode, put.Recognised, put.Narrow = old.Mode, old.GetRecognised(), true
	return put, false
}

// storedKey reports whether a version has a private key. It downloads one whose entry lacks the value.
func storedKey(ctx context.Context, env *cli.Env, e *apiv1.Entry) (found bool, err error) {
	if e.Value != nil || e.GetSize() == 0 {
		return filemode.HasKey(e.GetValue()), nil
	}
	err = env.Download(ctx, e.GetPath(), e.GetVersion(), func(_ *apiv1.Entry, content io.Reader) (err error) {
		found, err = filemode.ReadsKey(content)
		return err
	})
	return found, err
}
