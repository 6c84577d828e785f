package mirrorcmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/internal/filemode"
)

// previewRendering prints how a text differs from a file. If either is private, the lines need reveal.
func previewRendering(env *cli.Env, file string, text []byte, hidden, reveal bool) error {
	before, err := sideOfFile(file)
	if err != nil {
		return cli.ReadFailure("file", file, err)
	}
	after, err := valuediff.Read(bytes.NewReader(text))
	if err != nil {
		return err
	}
	after.Secret = hidden
	public := !before.Secret && !after.Secret // its lines are shown in any encoding
	switch d := valuediff.Compare(file, before, after, reveal || public); {
	case d == nil:
	case d.Hidden != "":
		_, err = fmt.Fprint(env.Stdout, d)
	case d.Diff != "" && d.Change == "added":
		_, err = fmt.Fprintf(env.Stdout, "diff %s %s\n%s", os.DevNull, file, d.Diff)
	case d.Diff != "":
		_, err = fmt.Fprintf(env.Stdout, "diff %s %s\n%s", file, file, d.Diff)
	}
	return err
}

// sideOfFile returns the content that a rendering would replace. A device or a pipe has none.
func sideOfFile(file string) (valuediff.Side, error) {
	if isSpecial(file) {
		return valuediff.Read(bytes.NewReader(nil))
	}
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return valuediff.Side{}, nil
	}
	if err != nil {
		return valuediff.Side{}, err
	}
	defer f.Close() //nolint:errcheck // read only
	info, err := f.Stat()
	if err != nil {
		return valuediff.Side{}, err
	}
	side, err := valuediff.Read(io.LimitReader(f, valuediff.MaxText+1)) // no rendering is that long, so the rest cannot matter
	side.Secret = filemode.KeepsOthersOut(info.Mode())
	return side, err
}
