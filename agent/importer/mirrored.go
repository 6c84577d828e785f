package importer

import (
	"fmt"
	"os"
	"path/filepath"

	"syncagent/agent/convert"
)

// keptByMirror reports whether a file is left out because a running template or mirror of a single value keeps it: it may have secrets
// of other paths. A file that was written once may have been made for this import. Path is where the import would put it.
func (i *Importer) keptByMirror(v *convert.Value, path string) (leftOut bool, warning string) {
	if i.dir == "" || v.LeftOut != nil {
		return false, ""
	}
	file := filepath.Join(i.dir, v.Name)
	value, mirrors := mirroredValue(file)
	rendered, renders := renderedByTemplate(file)
	if behind := behindLink(file); behind != "" && value == "" && !rendered {
		value, mirrors = mirroredValue(behind)
		rendered, _ = renderedByTemplate(behind) // the link may have been made to publish it
	}
	switch {
	case renders:
		return true, fmt.Sprintf("left out %q: a running template renders it", v.Name)
	case mirrors && value != path:
		return true, fmt.Sprintf("left out %q: a running mirror keeps %s there", v.Name, value)
	case rendered:
		return false, fmt.Sprintf("%q was rendered by a template: all who may read %s get the values in it", v.Name, i.prefix)
	case value != "" && value != path:
		return false, fmt.Sprintf("%q was mirrored from %s: all who may read %s get that value", v.Name, value, i.prefix)
	}
	return false, ""
}

// behindLink returns the file that --follow-links reads for a symbolic link; empty: it is no link.
func behindLink(file string) string {
	if _, err := os.Readlink(file); err != nil {
		return ""
	}
	behind, _ := filepath.EvalSymlinks(file) // empty after an error
	return behind
}
