package mirrorcmd

import (
	"context"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/agent/mirrors"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
)

// kindWait is how long a service waits for the agent's answer about its prefix.
const kindWait = 5 * time.Second

// kindOf says whether the arguments name a directory or a single file. A command that somebody types decides again for a directory that
// has no files.
func kindOf(ctx context.Context, client *client.Client, set *spec.Mirror, stateDir string, f *mirrorOptions) (mirrors.Kind, error) {
	for {
		asking, cancel := ctx, func() {}
		if f.follows() { // the files of an earlier run may expire meanwhile
			asking, cancel = context.WithTimeout(ctx, kindWait)
		}
		kind, err := mirrors.KindOf(asking, set, stateDir, mirrors.Source{Client: client}, !f.follows())
		cancel()
		code := api.CodeOf(err)
		switch away := code == api.CodeUnreachable || code == api.CodeTimeout; {
		case code == "usage":
			return kind, err
		case !away || !f.follows():
			return kind, nil // after an error, the mirror meets it again
		case !pause.For(ctx, time.Second): // a service may start before the agent
			return kind, ctx.Err()
		}
	}
}

// explainForm says why a refusal names a directory although the user has named a file.
func explainForm(refusal error, f *mirrorOptions) error {
	if f.kind.File == "" || f.settings.CanShare() {
		return refusal
	}
	return api.ErrorOf(refusal).WithHint("%s", hintSharing)
}

const hintSharing = "a single file takes its whole directory, except in mode pull without --swap directory"
