package mirrors

import (
	"cmp"

	"syncagent/agent/api"
	"syncagent/agent/kv"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// fileState is how far a mirror is with one version of a path. The file of a template counts as that of every value that it uses.
type fileState struct {
	mirror.Progress
	mirrored bool // false: the mirror has no file for the path, and nothing else is set

	// inOldText is the version in the file of a template that lacks the latest text, as live returns it; empty: not known.
	inOldText string
	// unanswered says that a service has yet to answer. The file counts as missing until then.
	unanswered bool
}

// live returns the version of the path that the file has, as in apiv1.FileUse.
func (f *fileState) live() string {
	if f.Missing || f.Unmanaged {
		return cmp.Or(f.inOldText, api.UnknownFile)
	}
	return cmp.Or(kv.VersionText(f.Version), api.NoFile)
}

// notFollowing returns the state of any file of a mirror that does not run.
func notFollowing(why holdup.Reason) fileState {
	return fileState{mirrored: true, Missing: true, Fault: why, Kind: progress.FaultMirror}
}
