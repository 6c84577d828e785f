package mirrorcmd

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/mirrors"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/pause"
	"syncagent/internal/shell"
	"syncagent/sync/mirror"
)

// The same arguments mirror a prefix or a single value; the store shows which. A new host may have neither yet. It then starts with an
// empty directory, as for a prefix, and gives that up if a single value arrives.

// singleFile returns what to mirror if prefix is a path with a value: the prefix above it, with only this file. Empty is the mirror
// of prefix as a directory.
func singleFile(ctx context.Context, client *client.Client, empty *mirrors.Mirror, dir string, f *mirrorOptions) (above, root string, err error) {
	prefix := empty.Status().Prefix
	if len(f.settings.Include) > 0 {
		return prefix, dir, nil
	}
	single, err := isSingle(ctx, client, prefix, dir)
	for f.follows() && api.CodeOf(err) == api.CodeUnreachable {
		if !pause.For(ctx, time.Second) { // a service may start before the agent
			return "", "", ctx.Err()
		}
		single, err = isSingle(ctx, client, prefix, dir)
	}
	if err != nil || !single {
		return prefix, dir, nil //nolint:nilerr // the mirror meets the error again
	}
	name := path.Base(prefix)
	if !f.dryRun && f.service == "" {
		if err := empty.Withdraw(filepath.Base(dir) == name); err != nil {
			return "", "", mirrorFailure(err)
		}
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() { // else it goes into the directory, as with cp
		if filepath.Base(dir) != name {
			return "", "", cli.Usagef("%s is one value, and its file has the name %s", prefix, name).
				WithHint("syncagent mirror %s %s", shell.Quote(prefix), shell.Quote(filepath.Join(filepath.Dir(dir), name)))
		}
		dir = filepath.Dir(dir)
	}
	f.settings.Include = []string{"/" + mirror.Escape(name)}
	return path.Dir(prefix), dir, nil
}

// isSingle reports whether a path has no values below it, and has or had a value itself, or else a file of its name at target.
func isSingle(ctx context.Context, client *client.Client, valuePath, target string) (bool, error) {
	var itself int64
	r, err := client.KV.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: valuePath, Limit: 1}))
	if err != nil {
		info, missing := os.Lstat(target)
		hasFile := missing == nil && info.Mode().IsRegular() && info.Name() == path.Base(valuePath)
		if hasFile && api.CodeOf(err) == api.CodeNotArrived { // a new host has nothing else to go by
			return true, nil
		}
		if !hasFile || api.CodeOf(err) != api.CodeNotFound {
			return false, err
		}
	} else if !r.Msg.GetEntries()[0].GetDeleted() {
		itself = 1
	}
	below, err := client.KV.Count(ctx, connect.NewRequest(&apiv1.CountRequest{Prefix: valuePath}))
	return err == nil && below.Msg.GetCount() <= itself, err
}

// awaitSingle watches a mirror that has no files yet, and reports whether its prefix turned out to be a single value. Such a value
// cannot be a file in the directory, so the agent is only asked while the mirror reports a problem.
func awaitSingle(ctx context.Context, client *client.Client, m *mirrors.Mirror) bool {
	for wait := singlePoll; pause.For(ctx, wait); {
		status := m.Status()
		wait = singlePoll
		switch {
		case status.Files > 0:
			return false
		case status.State == mirror.StateIncomplete, status.State == mirror.StateHalted:
			if single, _ := isSingle(ctx, client, status.Prefix, status.Dir); single { // after an error it is asked again
				return true
			}
			wait = 10 * singlePoll
		}
	}
	return false
}

const singlePoll = 200 * time.Millisecond
