package importer

import (
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filemode"
	"syncagent/internal/text/shell"
)

// refusals collects the values that an import may not take, so that a million of them cost one message.
type refusals struct {
	causes []string // the private files and directories of the values whose mode is refused, up to one more than batch.MaxNamed

	mirrored      batch.Named // files that a template or mirror has left
	mirroredPaths []string    // where they would go, up to batch.MaxNamed
}

// addCauses notes what keeps other users from the file of a refused value.
func (r *refusals) addCauses(v *convert.Value, c *batch.ModeChange) {
	if c.Refusal != filemode.WouldClose && c.Refusal != filemode.SideUnclear {
		return
	}
	if c.Refusal == filemode.SideUnclear && v.Shelter.Top {
		r.addCause(".")
	}
	r.addCause(v.Shelter.Dir)
	if filemode.Private(v.File) {
		r.addCause(v.Name)
	}
}

func (r *refusals) addCause(name string) {
	if name != "" && len(r.causes) <= batch.MaxNamed && !slices.Contains(r.causes, name) {
		r.causes = append(r.causes, name)
	}
}

// refusal returns the error for the refusals so far, or nil.
func (i *Importer) refusal() error {
	if i.refused.mirrored.Count > 0 {
		return i.mirroredError()
	}
	if i.dir == "" || len(i.refused.causes) > batch.MaxNamed { // a chmod of some would not help, and chmod -R would open secrets
		return i.modes.Refusal("")
	}
	words := []string{"chmod go+rX"}
	for _, name := range i.refused.causes {
		words = append(words, shell.Quote(filepath.Join(i.dir, name)))
	}
	return i.modes.Refusal(strings.Join(words, " "))
}
