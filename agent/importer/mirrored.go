package importer

import (
	"fmt"
	"os"
	"path/filepath"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
)

// The file of a template, or of the mirror of a single value, may have secrets of other paths. While its writer runs, the file is left
// out. One that was written once may be a leftover, or may have been made for this import, so the user has to say which.

// leavesOutMirrored reports whether a file is not imported for that reason. Path is where the import would put it.
func (i *Importer) leavesOutMirrored(v *convert.Value, path string) bool {
	origin, running := i.originOf(v, path)
	switch {
	case origin == "":
		return false
	case running:
		i.User.Warn("left out %q: %s", v.Name, origin)
	default:
		i.refused.mirrored.Add(fmt.Sprintf("%s (%s)", v.Name, origin))
		if len(i.refused.mirroredPaths) < batch.MaxNamed {
			i.refused.mirroredPaths = append(i.refused.mirroredPaths, path)
		}
	}
	return true
}

// originOf says which template or mirror has written a file, and whether it still runs. The origin is empty if the file may be imported.
func (i *Importer) originOf(v *convert.Value, path string) (origin string, running bool) {
	if i.dir == "" || v.LeftOut != nil {
		return "", false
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
		return "a running template renders it", true
	case mirrors && value != path:
		return "a running mirror keeps " + value + " there", true
	case i.filter.NamesFile(v.Name):
		return "", false
	case rendered:
		return "rendered by a template", false
	case value != "" && value != path:
		return "mirrored from " + value, false
	}
	return "", false
}

func (i *Importer) mirroredError() error {
	hint := "move them out of the directory; to publish one on purpose, copy it into a directory where no template or mirror has written it"
	if !i.collects { // a rollout has no patterns
		hint = "leave them out with --exclude; to publish them on purpose, add `" + i.alsoInclude(i.refused.mirroredPaths) + "`"
	}
	return api.Errorf("held", "all who may read %s would get the values of other paths in these files: %s", i.prefix, i.refused.mirrored).
		WithHint("%s", hint)
}

// behindLink returns the file that --follow-links reads for a symbolic link; empty: it is no link.
func behindLink(file string) string {
	if _, err := os.Readlink(file); err != nil {
		return ""
	}
	behind, _ := filepath.EvalSymlinks(file) // empty after an error
	return behind
}
