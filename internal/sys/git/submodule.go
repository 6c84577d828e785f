package git

import (
	"path/filepath"
	"slices"

	"github.com/go-git/go-git/v6/plumbing/filemode"
)

// maxBehind limits how many commits a submodule is searched for the one that it has checked out.
const maxBehind = 10_000

// StaleSubmodule returns the directory of the submodule around a file, if that submodule is behind the commit which its repository has
// for it. `git pull` leaves it so. Otherwise it returns "". The file need not exist.
func (c *Checkouts) StaleSubmodule(name string) string {
	name, _ = nearestExisting(name)
	sub, _ := c.Find(name)
	for sub != nil && sub.top != "/" {
		outer := c.around(filepath.Dir(sub.top))
		if outer == nil {
			break
		}
		tracked, _ := outer.index()                // without it, there is no submodule
		dir, _ := filepath.Rel(outer.top, sub.top) // both are absolute
		e := tracked.find(dir)
		if e != nil && e.Mode == filemode.Submodule && sub.isBehind(ID(e.Hash.String())) {
			return sub.top
		}
		sub = outer
	}
	return ""
}

// isBehind reports whether the checkout is at an ancestor of a commit, or has yet to fetch it. A shallow clone that lacks the commit
// may be ahead of it.
func (in *Checkout) isBehind(want ID) bool {
	behind, seen := in.behind[want]
	head, err := in.head()
	if seen || err != nil || head.ID == want {
		return behind
	}
	if in.Has(want) {
		history, _ := in.History(want, maxBehind) // a damaged one proves nothing
		behind = slices.Contains(history.Commits, head.ID)
	} else {
		history, err := in.History(head.ID, maxBehind)
		behind = err == nil && history.Complete()
	}
	in.behind[want] = behind
	return behind
}
