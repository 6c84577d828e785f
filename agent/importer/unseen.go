package importer

import (
	"errors"
	"strings"

	"syncagent/agent/convert"
	"syncagent/internal/filter"
	"syncagent/internal/record"
)

// A pattern such as *.pem does not select a link or an unreadable directory, but may select files behind it. These are *unseen*. Most
// such places hold nothing of interest, so they count as left out only if --delete would remove a value there.

// mayHide reports whether the patterns do not select a value, but may select unseen files behind it.
func (i *Importer) mayHide(v *convert.Value) bool {
	name := strings.TrimPrefix(v.Name, "/")
	return v.LeftOut != nil && !i.filter.Takes(name) && !i.filter.SkipsDir(name)
}

// noteUnseen takes a value behind which there may be unseen files.
func (i *Importer) noteUnseen(v *convert.Value) {
	name := strings.TrimPrefix(v.Name, "/")
	if i.Delete {
		i.unseen[name] = v.LeftOut
	}
	missed := filter.LeftOut(name) == "" && !strings.Contains("/"+name, "/.syncagent")
	if missed && errors.As(v.LeftOut, new(convert.UnlistedError)) {
		i.User.Warn("cannot read the directory %q, which may have files that --include selects: %v", name, v.LeftOut)
	}
}

// skipUnseen leaves out the places that may hide the files of these paths.
func (i *Importer) skipUnseen(gone []string) error {
	for _, path := range gone {
		for dir := range splits(record.Relative(i.prefix, path) + "/") {
			reason := i.unseen[dir]
			isReplaced := record.Join(i.prefix, dir) == path && !errors.Is(reason, convert.ErrSparse) // the file has become a directory
			if reason == nil || isReplaced {
				continue
			}
			delete(i.unseen, dir)
			if err := i.skip(record.Join(i.prefix, dir), dir, reason); err != nil {
				return err
			}
		}
	}
	return nil
}
