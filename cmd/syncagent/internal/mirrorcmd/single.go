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
	"syncagent/internal/lease"
	"syncagent/internal/pause"
	"syncagent/internal/shell"
	"syncagent/sync/mirror"
)

// The same arguments mirror a prefix or a single value; the store shows which. A new host may have neither yet. It then starts with an
// empty directory, as for a prefix, and gives that up if a single value arrives.

// singleFile returns nil unless the prefix is a path with a value. Then the prefix above it is mirrored, and f gets the settings for only
// this file. Empty is the mirror of the prefix as a directory.
func singleFile(ctx context.Context, client *client.Client, empty *mirrors.Mirror, dir string, f *mirrorOptions) (*mirror.Single, error) {
	if len(f.settings.Include) > 0 {
		return nil, nil
	}
	stateDir, err := f.journalDir()
	if err != nil {
		return nil, err
	}
	status := empty.Status()
	s := &mirror.Single{StateDir: stateDir, Path: status.Prefix, File: status.Dir}
	name := path.Base(s.Path)
	within := &mirror.Single{StateDir: stateDir, Path: s.Path, File: filepath.Join(s.File, name)}
	wasSingle, ran := formByJournal(s, within)
	expected := wasSingle || hasFile(s.Path, s.File)
	var single bool
	if f.follows() && ran && lease.AnyIn(stateDir) {
		// Its files expire without the agent, so it must not wait for that.
		asking, cancel := context.WithTimeout(ctx, formWait)
		defer cancel()
		single, _ = isSingle(asking, client, s.Path, wasSingle) // after an error it goes by the journal
	} else {
		single, err = isSingle(ctx, client, s.Path, expected)
	}
	for f.follows() && api.CodeOf(err) == api.CodeUnreachable {
		if !pause.For(ctx, time.Second) { // a service may start before the agent
			return nil, ctx.Err()
		}
		single, err = isSingle(ctx, client, s.Path, expected)
	}
	if !single {
		return nil, nil // after an error, the mirror meets it again
	}
	if f.writes() {
		if err := empty.Withdraw(filepath.Base(dir) == name); err != nil {
			return nil, mirrorFailure(err)
		}
	}
	if info, err := os.Stat(dir); err == nil && info.IsDir() || within.Shares() { // it goes into the directory, as with cp
		s = within
	} else if filepath.Base(dir) != name {
		return nil, cli.Usagef("%s is one value, and its file has the name %s", s.Path, name).
			WithHint("syncagent mirror %s %s", shell.Quote(s.Path), shell.Quote(filepath.Join(filepath.Dir(dir), name)))
	}
	f.settings.Include = []string{"/" + mirror.Escape(name)}
	switch {
	case !f.canShare():
		f.unshares = s.Shares() && !s.HasDirectory()
	case !s.HasDirectory():
		f.file = name
	}
	return s, nil
}

// formWait is how long a mirror that has run before waits for its agent to say whether the prefix is a single value.
const formWait = 5 * time.Second

// formByJournal reports whether a mirror has run with these arguments, and whether it had a single value then.
func formByJournal(s, within *mirror.Single) (single, ran bool) {
	single = s.Shares() || within.Shares() || s.HasDirectory() || within.HasDirectory()
	return single, single || mirror.HasFiles(s.StateDir, s.File, s.Path)
}

// canShare reports whether a single file with these settings can share its directory.
func (f *mirrorOptions) canShare() bool {
	return f.settings.Mode == string(mirror.ModePull) && f.settings.Swap != string(mirror.SwapDirectory)
}

// explainForm says why a refusal names a directory although the user has named a file. Single may be nil.
func explainForm(refusal error, single *mirror.Single, f *mirrorOptions) error {
	if single == nil || f.canShare() {
		return refusal
	}
	return api.ErrorOf(refusal).WithHint("%s", hintSharing)
}

const hintSharing = "a single file takes its whole directory, except in mode pull without --swap directory"

// hasFile reports whether target is a file with the name of a value.
func hasFile(valuePath, target string) bool {
	info, err := os.Lstat(target)
	return err == nil && info.Mode().IsRegular() && info.Name() == path.Base(valuePath)
}

// isSingle reports whether a path has no values below it, and has or had a value itself, or else is expected to get one. After an error it
// goes by that expectation: a new host has nothing else.
func isSingle(ctx context.Context, client *client.Client, valuePath string, expected bool) (bool, error) {
	var itself int64
	r, err := client.KV.History(ctx, connect.NewRequest(&apiv1.HistoryRequest{Path: valuePath, Limit: 1}))
	if err != nil && (!expected || api.CodeOf(err) != api.CodeNotFound) {
		return expected, err
	}
	if err == nil && !r.Msg.GetEntries()[0].GetDeleted() {
		itself = 1
	}
	below, err := client.KV.Count(ctx, connect.NewRequest(&apiv1.CountRequest{Prefix: valuePath}))
	if err != nil {
		return expected, err
	}
	return below.Msg.GetCount() <= itself, nil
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
			single, _ := isSingle(ctx, client, status.Prefix, hasFile(status.Prefix, status.Dir)) // after an error it is asked again
			if single {
				return true
			}
			wait = 10 * singlePoll
		}
	}
	return false
}

const singlePoll = 200 * time.Millisecond
