package valuediff

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/filemode"
)

// Options are the flags of commands that can show their changes instead of making them.
type Options struct{ Diff, Reveal bool }

// AddFlags adds --diff and --reveal.
func (o *Options) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.Diff, "diff", false, "print what would change as a unified diff, but change nothing")
	o.AddRevealFlag(cmd)
}

// AddRevealFlag adds --reveal.
func (o *Options) AddRevealFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&o.Reveal, "reveal", false, "in a diff, also show the lines of private and binary values")
}

// Check refuses --reveal without --diff: the user expects a preview, and the command would write.
func (o *Options) Check(env *cli.Env) error {
	if !o.Diff && env.Given("reveal") {
		return cli.Usagef("--reveal needs --diff")
	}
	return nil
}

// Printer prints differences on standard output.
type Printer struct {
	env    *cli.Env
	reveal bool
	show   func(*Difference) // nil: it prints
	secret bool              // all values count as private

	hidesKeys bool // so does a public value that has a private key
}

// Printer returns a Printer with these options.
func (o *Options) Printer(env *cli.Env) Printer { return Printer{env: env, reveal: o.Reveal} }

// Hiding returns a Printer that treats all values as private if secret is set.
func (p Printer) Hiding(secret bool) Printer {
	p.secret = secret
	return p
}

// Print prints the difference between two sides, and reports whether there is one.
func (p Printer) Print(path string, before, after Side) bool {
	after.Secret = after.Secret || p.secret || (p.hidesKeys && (filemode.HasKey(before.text) || filemode.HasKey(after.text)))
	d := Compare(path, before, after, p.reveal)
	switch {
	case d == nil:
	case p.show != nil:
		d.final = true
		p.show(d)
	default:
		p.env.Show(d, func() { fmt.Fprint(p.env.Stdout, d) })
	}
	return d != nil
}

// Stored reads a version from the agent. Nil and a delete have no value.
func (p Printer) Stored(ctx context.Context, e *apiv1.Entry) (s Side, err error) {
	if e == nil || e.GetDeleted() {
		return Side{}, nil
	}
	err = p.env.Download(ctx, e.GetPath(), e.GetVersion(), func(e *apiv1.Entry, content io.Reader) (err error) {
		s, err = Read(content)
		s.Version, s.Mode, s.Expires = cli.ShortVersion(e.GetVersion()), e.GetMode(), e.GetExpires() != nil
		return err
	})
	return s, err
}

// Put is a write that a command would make.
type Put struct {
	Path    string
	Content io.Reader
	Mode    *uint32   // nil: the path keeps its mode
	Expires time.Time // zero: never
	Secret  bool
}

// Put prints what a put would change, and reports whether that is anything. It fails if this host cannot tell what the path holds.
func (p Printer) Put(ctx context.Context, put Put) (bool, error) {
	stored, err := p.env.Newest(ctx, put.Path)
	if err != nil {
		return false, err
	}
	before, err := p.Stored(ctx, stored)
	if err != nil {
		return false, err
	}
	after, err := Read(put.Content)
	if err != nil {
		return false, err
	}
	after.Expires = !put.Expires.IsZero()
	after.movesExpiry = put.Expires.UnixMilli() != stored.GetExpires().AsTime().UnixMilli()
	after.Secret = put.Secret || (put.Mode == nil && !before.exists && filemode.HasKey(after.text)) // a new key becomes private
	switch {
	case put.Mode != nil:
		after.Mode = *put.Mode
	case before.exists:
		after.Mode = before.Mode
	default:
		after.Mode, err = lastMode(ctx, p.env, put.Path)
		if err != nil {
			return false, err
		}
	}
	return p.Print(put.Path, before, after), nil
}

// Delete prints what a delete would change.
func (p Printer) Delete(ctx context.Context, path string) error {
	stored, err := p.env.Newest(ctx, path)
	if err != nil {
		return err
	}
	before, err := p.Stored(ctx, stored)
	if err == nil {
		p.Print(path, before, Side{})
	}
	return err
}

// Differ returns the importer.Differ that prints with these options, or nil without --diff.
func (o *Options) Differ(env *cli.Env) importer.Differ {
	if !o.Diff {
		return nil
	}
	return differ{o.Printer(env)}
}

// DifferTo returns an importer.Differ that gives each difference to show, and never has the lines of a private value, or of one
// with a private key.
func DifferTo(env *cli.Env, show func(*Difference)) importer.Differ {
	return differ{Printer{env: env, show: show, hidesKeys: true}}
}

type differ struct{ printer Printer }

func (d differ) Put(ctx context.Context, path string, content io.Reader, mode *uint32, expires time.Time, secret bool) (bool, error) {
	return d.printer.Put(ctx, Put{Path: path, Content: content, Mode: mode, Expires: expires, Secret: secret})
}

func (d differ) Delete(ctx context.Context, path string, secret bool) error {
	return d.printer.Hiding(secret).Delete(ctx, path)
}

// lastMode returns the mode that a path had before it was deleted or expired. A new value inherits it, and may be private for that reason.
func lastMode(ctx context.Context, env *cli.Env, path string) (uint32, error) {
	r, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: path, Limit: 100})
	if err != nil && api.CodeOf(err) != api.CodeNotFound {
		return 0, err
	}
	for _, e := range r.GetEntries() {
		if e.Mode != nil || !e.GetDeleted() {
			return e.GetMode(), nil
		}
	}
	return 0, nil
}
