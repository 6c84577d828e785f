package writer

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/cmd/syncagent/internal/cli"
)

// KeepMode is the value of --mode that says that the modes of the source mean nothing.
const KeepMode = "keep"

// AddMakePrivateFlag adds --make-private.
func AddMakePrivateFlag(cmd *cobra.Command, f *batch.ModeFlags) {
	cmd.Flags().BoolVar(&f.MakePrivate, "make-private", false, "let a private source, or a new private key, make a public value private")
}

// AddModeFlags adds --make-private, and a --mode that names no permission bits.
func AddModeFlags(cmd *cobra.Command, f *batch.ModeFlags) {
	AddMakePrivateFlag(cmd, f)
	cmd.Flags().Var((*keepFlag)(&f.Keep), "mode", "with `keep`, private values stay private and all others are public, whatever their source")
}

// keepFlag is a pflag.Value that takes only KeepMode.
type keepFlag bool

func (*keepFlag) Type() string { return KeepMode }

func (k *keepFlag) String() string {
	if *k {
		return KeepMode
	}
	return ""
}

func (k *keepFlag) Set(text string) error {
	if text != KeepMode {
		return errors.New("want keep; `syncagent put PATH @FILE --mode MODE` sets the mode of a path")
	}
	*k = true
	return nil
}

// ParseMode reads the mode that an import gives all values: nil for no text and for KeepMode, and 0 for "default". What names the
// option in errors.
func ParseMode(what, text string) (*uint32, error) {
	if text == "" || text == KeepMode {
		return nil, nil
	}
	if text == "default" {
		return new(uint32(0)), nil
	}
	if err := api.CheckDecimalMode(text); err != nil {
		return nil, cli.Usagef("%s %v", what, err)
	}
	bits, err := api.ParseMode(text)
	if err != nil {
		return nil, cli.Usagef("%s: want permission bits in octal such as 0600, at most 0777, or keep or default", what)
	}
	return new(uint32(bits)), nil
}

// DecideModes is batch.Modes.Decide for puts of this writer.
func (w *Writer) DecideModes(ctx context.Context, m *batch.Modes, changes ...*batch.ModeChange) error {
	ctx, cancel := w.env.WithShortTimeout(ctx)
	defer cancel()
	return m.Decide(ctx, w.agent, changes...)
}
