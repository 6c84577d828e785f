package mirror

import (
	"errors"

	"syncagent/internal/text/lazyregexp"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// errBadName says that the file system refuses the names of some staged files. Their paths have failed.
var errBadName = errors.New("a staged file cannot get its name")

// portableName matches what every file system takes. FAT and SMB refuse a colon, for example, and eCryptfs a long name.
var portableName = lazyregexp.New(`^[\w.-]{0,127}\w$`)

// hasDoubtfulName reports whether the file system may refuse the name of a file. That must show before the rest of its write is live.
func hasDoubtfulName(i plan.Item) bool {
	return i.OnDisk.Kind == plan.Absent && !portableName().MatchString(layout.Name(i.Path))
}

// nameStaged gives some files their real names in the staging directory.
func nameStaged(at site, files []staged, needsName func(plan.Item) bool) (refused error) {
	for n, f := range files {
		named := layout.NextDir + "/" + f.item.Path
		if f.temp == "" || f.temp == named || !needsName(f.item) {
			continue
		}
		err := at.dir.top.Move(f.temp, named)
		if err == nil {
			files[n].temp = named
			continue
		}
		if general := at.todo.fail(f.item.Path, err); general != nil {
			return general
		}
		refused = errBadName
	}
	return refused
}
