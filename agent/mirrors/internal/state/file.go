package state

import (
	"cmp"

	"syncagent/agent/api"
	"syncagent/agent/kv"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// File is how far a mirror is with one version of a path. The file of a template counts as that of every value that it uses.
type File struct {
	mirror.Progress
	Mirrored bool // false: the mirror has no file for the path, and nothing else is set

	// InOldText is the version in the file of a template that lacks the latest text, as Live returns it; empty: not known.
	InOldText string
	// Unanswered says that a service has yet to answer. The file counts as missing until then.
	Unanswered bool
}

// Live returns the version of the path that the file has, as in apiv1.FileUse.
func (f *File) Live() string {
	if f.Missing || f.Unmanaged {
		return cmp.Or(f.InOldText, api.UnknownFile)
	}
	return cmp.Or(kv.VersionText(f.Version), api.NoFile)
}

// LiveVersion is Live as a version, which is zero for no file.
func (f *File) LiveVersion() (v record.Version, known bool) {
	live := f.Live()
	if live == api.NoFile {
		return v, true
	}
	v, _, err := record.ParseVersion(live)
	return v, err == nil
}

// NotFollowing returns the state of any file of a mirror that does not run.
func NotFollowing(why holdup.Reason) File {
	return File{Mirrored: true, Missing: true, Fault: why, Kind: progress.FaultMirror}
}
