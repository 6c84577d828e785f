package api

import (
	"cmp"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/firstsync"
)

// IncompleteError returns an error unless the list of a prefix has the newest version of every path.
func IncompleteError(prefix string, gaps *apiv1.Gaps) error {
	return cmp.Or(HiddenError(prefix, gaps), AwaitedError(prefix, gaps, true))
}

// HiddenError returns an error if the policy may hide paths from the list of a prefix. Gaps may be nil.
func HiddenError(prefix string, gaps *apiv1.Gaps) error {
	switch {
	case gaps.GetDenied():
		return Errorf(CodeDenied, "the caller may read only a part of %s", prefix).
			WithHint("name a prefix that you may read as a whole, or act as the agent of a host that may read %s", prefix)
	case gaps.GetNotReadable() > 0:
		readers := cmp.Or(strings.Join(gaps.GetReaders(), ", "), "`syncagent acl show` lists the rights")
		return Errorf(CodeDenied, "%s has %s that this host may not read", prefix, Counted(gaps.GetNotReadable(), "path")).
			WithHint("run it on a host that may read all of %s (%s), or name a prefix further down", prefix, readers)
	}
	return nil
}

// AwaitedError returns an error if the list of a prefix lacks paths that have not arrived. With values, it also does so if a path shows an
// older value.
func AwaitedError(prefix string, gaps *apiv1.Gaps, values bool) error {
	switch {
	case gaps.GetNotSynced():
		return Errorf(CodeNotArrived, "cannot tell what %s holds: %s", prefix, firstsync.Cause).WithHint("%s", firstsync.Hint)
	case values:
		return NotArrivedError(prefix, gaps.GetNotArrived()+gaps.GetOutdated())
	}
	return NotArrivedError(prefix, gaps.GetNotArrived())
}

// NotArrivedError returns an error if a number of paths at or below a prefix wait for their newest version.
func NotArrivedError(prefix string, paths int64) error {
	if paths == 0 {
		return nil
	}
	return Errorf(CodeNotArrived, "the newest version of %s at or below %s has not arrived on this host", Counted(paths, "path"), prefix).
		WithHint("%s", CodeNotArrived.Hint())
}
