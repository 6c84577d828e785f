package layout

import (
	"path"
	"regexp"
	"strings"
	"sync"
	"time"
)

// ConflictCopy returns a/b.conflict-HOST-20060102T150405.000.conf for a/b.conf.
func ConflictCopy(rel, host string, at time.Time) string {
	ext := path.Ext(Name(rel))
	if ext == Name(rel) { // a dot file
		ext = ""
	}
	host = strings.Map(func(r rune) rune {
		if r == '/' || r < 0x20 {
			return '-'
		}
		return r
	}, host)
	return strings.TrimSuffix(rel, ext) + ".conflict-" + host + "-" + at.UTC().Format("20060102T150405.000") + ext
}

// copyMark matches what ConflictCopy inserts.
var copyMark = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\.conflict-[^/]*-\d{8}T\d{6}\.\d{3}`) })

// OriginalOf undoes ConflictCopy. It returns other paths as they are.
func OriginalOf(rel string) string { return copyMark().ReplaceAllString(rel, "") }
