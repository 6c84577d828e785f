package valuecmd

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/shell"
)

// setMode sets the permission bits of a put, such as 0600. Empty and "keep" name none, and "default" removes that of the path.
// The error does not quote s: if arguments are in the wrong order, s may be a secret.
func setMode(r *apiv1.PutRequest, s string) error {
	r.DefaultMode = s == "default"
	if s == "" || s == writer.KeepMode || r.DefaultMode {
		return nil
	}
	if err := api.CheckDecimalMode(s); err != nil {
		return cli.Usagef("mode %v", err)
	}
	bits, err := api.ParseMode(s)
	if err != nil {
		return cli.Usagef("mode: want permission bits in octal such as 0600, at most 0777")
	}
	r.Mode = new(uint32(bits))
	return nil
}

// setTTL sets the time to live of an entry. Empty means no expiry.
func setTTL(r *apiv1.PutRequest, s string) error {
	if s == "" {
		return nil
	}
	d, err := cli.ParsePositive("ttl", s)
	if err == nil {
		r.Expiry = &apiv1.PutRequest_Ttl{Ttl: durationpb.New(d)}
	}
	return err
}

// prefixOf returns the optional PREFIX argument, or "/".
func prefixOf(env *cli.Env, args []string) (string, error) {
	if len(args) == 0 {
		return "/", nil
	}
	return env.CleanPrefix(args[0])
}

// valueOf reads a VALUE argument as ReadValue does: "-" is standard input, "@FILE" a file, which stays open until the process ends, and
// anything else the value itself. Mode is that of the file, also if standard input is one.
func valueOf(env *cli.Env, arg string) (small []byte, large io.Reader, mode fs.FileMode, err error) {
	name, isFile := strings.CutPrefix(arg, "@")
	from, what := io.Reader(env.Stdin), "standard input"
	if isFile {
		f, err := cli.OpenFile("value file", name)
		if errors.Is(err, fs.ErrNotExist) { // it may be a value, so it is not quoted
			return nil, nil, 0, api.Errorf("file", "VALUE begins with @, and there is no file of that name").
				WithHint("the name is relative to the working directory\nto write a value that begins with @, use standard input: syncagent put PATH -")
		}
		if err != nil {
			return nil, nil, 0, err
		}
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			mode = convert.FileMode(info.Mode()).Perm()
		}
		from, what = f, "the file"
	} else if arg != "-" {
		from = strings.NewReader(arg)
	} else if info := env.Stdin.File(); info != nil {
		mode = convert.FileMode(info.Mode()).Perm()
	}
	small, large, err = batch.ReadValue(from)
	switch {
	case err != nil && isFile:
		err = cli.ReadFailure("value file", name, err)
	case err == nil && large == nil && len(small) == 0 && arg != "": // it would be empty on all hosts
		err = cli.Usagef("%s is empty: the command that writes it may have failed", what).WithHint("to store an empty value: syncagent put PATH ''")
	}
	return small, large, mode, err
}

var beginsVersion = lazyregexp.New(`^[0-9a-f]{16}(-[0-9a-f]{0,64})?$`)

// wholeVersion returns the version of a path that begins with text, as tables show it, or "" if the path has none. If it cannot
// tell, it returns the text, and the agent judges it.
func wholeVersion(ctx context.Context, env *cli.Env, path, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	_, _, err := record.ParseVersion(text)
	if err == nil {
		return text, nil
	}
	if !beginsVersion().MatchString(text) {
		return "", cli.Usagef("%v", err).WithHint("`syncagent history %s` lists the versions", shell.Quote(path))
	}
	r, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: path, Limit: 1000})
	if err != nil {
		return text, nil //nolint:nilerr // the caller may not read, or the agent is old
	}
	found := ""
	for _, e := range r.GetEntries() {
		if !strings.HasPrefix(e.GetVersion(), text) {
			continue
		}
		if found != "" {
			return "", cli.Usagef("several versions of %s begin with %s", path, text).WithHint("`syncagent history %s -l` lists them in full", shell.Quote(path))
		}
		found = e.GetVersion()
	}
	return found, nil
}

// knownVersion is wholeVersion for an argument VERSION, which the path must have.
func knownVersion(ctx context.Context, env *cli.Env, path, text string) (string, error) {
	version, err := wholeVersion(ctx, env, path, text)
	if err == nil && version == "" {
		err = api.Errorf(api.CodeNotFound, "%s has no such version", path).WithHint("`syncagent history %s` lists the versions", shell.Quote(path))
	}
	return version, err
}

// condition returns the version of --if-version.
func condition(ctx context.Context, env *cli.Env, path, text string) (string, error) {
	v, err := wholeVersion(ctx, env, path, text)
	if err == nil && v == "" && text != "" {
		err = api.Errorf(api.CodePrecondition, "%s: no version begins with %s", path, text).
			WithHint("`syncagent history %s` lists the versions", shell.Quote(path))
	}
	return v, err
}
