package valuecmd

import (
	"context"
	"io"
	"io/fs"
	"slices"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
	"syncagent/internal/sys/git"
)

// putSource is where the value of a put comes from.
type putSource struct {
	arg   string      // VALUE, as the user has given it
	mode  fs.FileMode // of its file, also if standard input is one; 0: it has none
	large io.Reader   // the value, if the put does not have it
}

// write describes the source to filemode.Decide. Unlike an import, a put takes only a mode that keeps readers out.
func (s putSource) write(keep bool) (w filemode.Write) {
	const allRead = 0o044
	if s.mode&allRead != allRead {
		w.Mode = uint16(s.mode)
	}
	if keep {
		w.Mode &^= 0o111
	}
	name, isFile := strings.CutPrefix(s.arg, "@")
	if isFile && w.Private() && new(git.Checkouts).Status(name) != git.Untracked {
		w.Origin = filemode.Unclear
	}
	return w
}

// decideMode gives a put that names no mode the one that follows from its source, or returns the refusal.
func decideMode(ctx context.Context, env *cli.Env, w *writer.Writer, r *apiv1.PutRequest, source putSource, flags batch.ModeFlags) (err error) {
	c := &batch.ModeChange{Path: r.GetPath(), Source: source.write(flags.Keep)}
	c.Source.Key, err = batch.HasKey(r.GetValue(), source.large)
	if err != nil {
		return err
	}
	modes := batch.Modes{ModeFlags: flags}
	if err := w.DecideModes(ctx, &modes, c); err != nil {
		return err
	}
	if c.Refusal == filemode.WouldClose && source.arg == "-" && renews(ctx, env, r, c.Before) {
		return nil
	}
	if err := modes.Refusal(""); err != nil {
		return err
	}
	modes.Note(c)
	modes.PrintNotes(env)
	closes := c.Before.Public() && filemode.Private(c.Mode)
	if !c.Sets || (c.Before.Mode != 0 && !closes) { // a temporary file must not take a group's access away
		return nil
	}
	c.Apply(r)
	if c.Mode&0o044 == 0o040 {
		env.Note("the group of the file is not stored: on a host that lacks the file, the mirror needs the setting `group`")
	}
	return nil
}

// renews reports whether a put replaces a value, or brings back one with a TTL. A redirection then says nothing about the mode, like
// a pipe, since shells and scripts redirect from temporary files.
func renews(ctx context.Context, env *cli.Env, r *apiv1.PutRequest, before filemode.Before) bool {
	if before.State == filemode.Present || r.GetTtl() == nil {
		return before.State == filemode.Present
	}
	h, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: r.GetPath(), Limit: 10})
	return err == nil && slices.ContainsFunc(h.GetEntries(), func(e *apiv1.Entry) bool { return e.GetExpires() != nil })
}
