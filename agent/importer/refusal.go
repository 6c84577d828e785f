package importer

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/internal/filemode"
	"syncagent/internal/text/shell"
)

// refusals collects the values that an import may not take, or whose mode it cannot choose, so that a million of them cost one message.
type refusals struct {
	unknown string // the first path

	closed batch.Named // public values that would become private
	causes []string    // the files and directories that are private, up to batch.MaxNamed

	exposed  batch.Named // new values that only the top directory protects
	existing bool        // the input also has paths that exist

	mirrored      batch.Named // files that a template or mirror has left
	mirroredPaths []string    // where they would go, up to batch.MaxNamed
}

func (r *refusals) add(path string, v *convert.Value, c modeChange) {
	r.existing = r.existing || c.before.State == filemode.Present
	switch c.Refusal {
	case filemode.Accepted:
	case filemode.ModeUnknown:
		r.unknown = cmp.Or(r.unknown, path)
	case filemode.TopPrivate:
		r.exposed.Add(path)
	case filemode.WouldClose:
		r.closed.Add(fmt.Sprintf("%s (%s to %04o)", path, batch.ModeText(uint32(c.before.Mode)), c.Mode))
		r.addCause(v.Shelter.Dir)
		if filemode.Private(uint16(v.File & fs.ModePerm)) {
			r.addCause(v.Name)
		}
	}
}

func (r *refusals) addCause(name string) {
	if name != "" && len(r.causes) < batch.MaxNamed && !slices.Contains(r.causes, name) {
		r.causes = append(r.causes, name)
	}
}

// refusal returns the error for the refusals so far, or nil.
func (i *Importer) refusal() error {
	switch r := &i.refused; {
	case r.mirrored.Count > 0:
		return i.mirroredError()
	case r.exposed.Count > 0:
		return i.exposedError()
	case r.closed.Count > 0:
		return i.closedError()
	case r.unknown != "":
		return api.ModeUnknown(r.unknown)
	}
	return nil
}

// warnOfRefusal tells a preview that the real command would fail.
func (i *Importer) warnOfRefusal() {
	if e := api.ErrorOf(i.refusal()); e != nil {
		i.User.Warn("the real run will be refused: %s", e.Message)
		for hint := range strings.SplitSeq(e.Hint, "\n") {
			i.User.Hint("%s", hint)
		}
	}
}

func (i *Importer) exposedError() error {
	r := &i.refused
	top, open := "the top directory of the archive", "`chmod 755 DIR`, and make the archive again"
	if i.dir != "" {
		top, open = "the directory "+i.dir, "`chmod 755 "+shell.Quote(i.dir)+"`, and repeat the command"
	}
	hints := []string{"if every user may read them, run " + open}
	secrets := batch.Repair{Mode: 0o600}
	switch {
	case !r.existing:
		hints = append(hints, "if they are secrets, name a mode: `"+i.importAgain(secrets, i.selectionFlags())+"`")
	case r.exposed.Count <= batch.MaxNamed: // the existing values must keep their modes
		hints = append(hints, "if they are secrets, first import them with a mode: `"+i.importAgain(secrets, i.includeFlags(r.exposed.First))+"`")
	default:
		hints = append(hints, "if they are secrets, first import them with a mode: `"+i.importAgain(secrets, []string{"--include", "PATTERN"})+"`")
	}
	return api.Errorf("held", "%s is private, but its files are not, so every user of other hosts could read %s: %s",
		top, api.Counted(r.exposed.Count, "new value"), r.exposed).WithHint("%s", strings.Join(hints, "\n"))
}

func (i *Importer) closedError() error {
	r := &i.refused
	keep := "to keep them public, let other users read their source, or name their mode with `syncagent import --mode`"
	if i.dir != "" {
		words := []string{"chmod go+rX"}
		for _, name := range r.causes {
			words = append(words, shell.Quote(filepath.Join(i.dir, name)))
		}
		keep = "to keep them public, let other users read their files: `" + strings.Join(words, " ") + "`"
	}
	return api.Errorf("held", "%s would become private, so applications might no longer be able to read their files: %s",
		api.Counted(r.closed.Count, "public value"), r.closed).WithHint("%s\nto make them private, add --make-private", keep)
}
