package api

import (
	"cmp"
	"strings"

	apiv1 "syncagent/agent/api/v1"
)

// IncompleteError returns an error unless the list of a prefix has the newest version of every path.
func IncompleteError(prefix string, gaps *apiv1.Gaps) error {
	return cmp.Or(HiddenError(prefix, gaps), NotArrivedError(prefix, gaps.GetNotArrived()+gaps.GetOutdated()))
}

// HiddenError returns an error if the policy may hide paths from the list of a prefix. Gaps may be nil: older agents send none.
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

// NotArrivedError returns an error if a number of paths at or below a prefix wait for their newest version.
func NotArrivedError(prefix string, paths int64) error {
	if paths == 0 {
		return nil
	}
	return Errorf(CodeNotArrived, "the newest version of %s at or below %s has not arrived on this host", Counted(paths, "path"), prefix).
		WithHint("%s", CodeNotArrived.Hint())
}
