package writer

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"syncagent/agent/batch"
	"syncagent/agent/client"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

// NewImporter returns an importer that gives its changes to w. Source is the name of its input.
func (w *Writer) NewImporter(prefix string, o importer.Options, source string) (*importer.Importer, error) {
	w.DryRun = o.DryRun || o.Differ != nil
	s := SessionOf(w.env, w.agent)
	s.Writer = w
	s.Flags = w.flags()
	s.User = &user{Env: w.env, start: w.NewProgress}
	if w.Waits() {
		s.Waiter = w
	}
	return importer.New(s, prefix, o, source)
}

// WriteChanges is importer.Write. It returns the versions that it has written by their paths, also after an error.
func (w *Writer) WriteChanges(ctx context.Context, changes []importer.Change) (map[string]string, error) {
	w.versions = map[string]string{}
	defer func() { w.versions = nil }()
	err := importer.Write(ctx, w, changes)
	return w.versions, err
}

// AwaitImport waits for the hosts, and then looks for writes that the import had not seen.
func (w *Writer) AwaitImport(ctx context.Context, i *importer.Importer) error {
	if err := w.AwaitHosts(ctx); err != nil {
		return err
	}
	return i.Verify(ctx)
}

// SessionOf returns a session without a Writer. Signer is the client that will write.
func SessionOf(env *cli.Env, signer *client.Client) importer.Session {
	return importer.Session{
		Agent: env.Agent(), Signer: signer, Timeout: cmp.Or(env.Timeout, cli.ShortTimeout),
		User: &user{Env: env, start: env.NewProgress}, Flags: batch.Flags{Agent: agentFlags(env)},
	}
}

func (w *Writer) flags() batch.Flags { return batch.Flags{Agent: agentFlags(w.env), Key: w.keyFlag} }

// agentFlags returns the flags that lead another command to the same agent, each after a space and quoted for a shell. That includes
// those from the environment, which may have been set for one command.
func agentFlags(env *cli.Env) string {
	var flags strings.Builder
	add := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&flags, " %s %s", name, shell.Quote(value))
		}
	}
	add("--config", env.ConfigFile)
	add("--socket", env.Socket)
	add("--server", env.Server.Address)
	add("--cert", env.Server.Cert)
	add("--key-file", env.Server.Key)
	add("--ca", env.Server.CA)
	return flags.String()
}

// user is the importer.User at the command's streams.
type user struct {
	*cli.Env
	start func(doing, unit string) *cli.Progress
	bar   *cli.Progress // nil: none is shown
}

func (u *user) Step() { u.bar.Step() }

func (u *user) ShowProgress(count func() int) (end func()) {
	u.bar = u.start("importing", "files")
	if u.bar != nil && count != nil {
		u.bar.Set(0, count())
	}
	return func() {
		u.bar.End()
		u.bar = nil
	}
}

func (u *user) Warn(format string, args ...any) {
	u.bar.Clear()
	u.Env.Warn(format, args...)
}

func (u *user) LeftOut(name string, reason error) {
	u.bar.Clear()
	fmt.Fprintf(u.Stderr, "syncagent: left out %q: %v\n", name, reason)
}
