package servicesedit

import (
	"path/filepath"
	"slices"

	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// transition is how the services of a host change.
type transition struct {
	running []services.Definition
	edits   []edit // without those that change nothing
}

// transitions returns the different ways in which hosts get from what they run to the file.
func (c *comparison) transitions() (all []transition) {
	present := map[record.PublicKey]services.Host{}
	for _, h := range c.running.hosts {
		present[h.Key] = h
	}
	old, next, seen := signedRoles{}, rolesOf(&c.file), map[[2]*role]bool{}
	for _, h := range services.HostsOf(c.policy) {
		pair := [2]*role{old.of(c.running.on(h), present[h.Key]), next.of(h)}
		if seen[pair] || c.running.apart[h.Key.String()] {
			continue
		}
		seen[pair] = true
		edits := slices.DeleteFunc(editsOf(pair[0].services, pair[1].services), func(e edit) bool { return e.title() == "" })
		if len(edits) > 0 {
			all = append(all, transition{pair[0].services, edits})
		}
	}
	return all
}

// Needs reports whether a value has to stay until the hosts run the file, because a service that replaces it has not started yet.
// The plan may be nil.
func (p *Plan) Needs(path string) bool {
	return p != nil && slices.ContainsFunc(p.transitions, func(t transition) bool { return t.needs(path) })
}

// needs reports whether a service that ends or changes reads a value or its file, or whether a new service writes that file.
func (t transition) needs(path string) bool {
	var files []string
	for i := range t.running {
		if file := fileOf(&t.running[i], path); file != "" {
			files = append(files, file)
		}
	}
	return slices.ContainsFunc(t.edits, func(e edit) bool {
		if e.continues(path) {
			return false
		}
		takesOver := e.next != nil && !e.next.Publishes() && slices.Contains(files, e.next.To)
		return takesOver || (e.old != nil && reads(e.old, path, files))
	})
}

// continues reports whether a service uses a value after the edit as it did before. Then the edit replaces nothing, and a delete that
// waited for it would let a renamed file exist twice.
func (e edit) continues(path string) bool {
	switch {
	case e.old == nil, e.next == nil, e.old.Kind != e.next.Kind, e.old.From != e.next.From, e.old.To != e.next.To:
		return false
	case e.old.Kind == unit.Mirror:
		return fileOf(e.old, path) == fileOf(e.next, path)
	}
	return !slices.ContainsFunc(e.differences(), func(d spec.Difference) bool { return !d.Quiet && d.Key != "on_change" })
}

// reads reports whether a service may read a value. Files are those that mirrors make of it, one of which may be the text of a template.
func reads(d *services.Definition, path string, files []string) bool {
	if d.Kind == unit.Mirror {
		return fileOf(d, path) != ""
	}
	return uses(d, path) || (!d.FromStore() && slices.Contains(files, d.From))
}

// fileOf returns the file that a mirror makes of a value, or nothing.
func fileOf(d *services.Definition, path string) string {
	if d.Kind != unit.Mirror || d.Publishes() || !record.Covers(d.From, path) {
		return ""
	}
	name := record.Relative(d.From, path)
	switch {
	case name == "" && (d.AsMirror().File != "" || filepath.Base(d.To) == filepath.Base(path)):
		return d.To
	case name == "":
		return filepath.Join(d.To, filepath.Base(path))
	case d.Takes()(name):
		return filepath.Join(d.To, name)
	}
	return ""
}
