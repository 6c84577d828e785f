package servicesedit

import (
	"cmp"
	"context"
	"iter"
	"path/filepath"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/importer"
	"syncagent/agent/rollout"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/sync/spec"
)

// transition is how the services of a host change.
type transition struct {
	running, next []services.Definition
	edits         []edit // without those that change nothing
}

// transitions yields how each host gets from what it runs to the file. Hosts with the same services share their transition.
func (c *comparison) transitions() iter.Seq2[services.Host, *transition] {
	return c.transitionsFrom(c.running.on)
}

// possibleTransitions returns the distinct transitions that hosts may have to make. A file that is published but not running yet counts
// too, because a host may switch to it at any time.
func (c *comparison) possibleTransitions() (all []*transition) {
	accepted := c.running.accepted()
	coming := func(h services.Host) *services.Signed { return cmp.Or(accepted, c.running.on(h)) }
	for _, fileOn := range []func(services.Host) *services.Signed{c.running.on, coming} {
		for _, t := range c.transitionsFrom(fileOn) {
			if !slices.Contains(all, t) {
				all = append(all, t)
			}
		}
	}
	return all
}

func (c *comparison) transitionsFrom(fileOn func(services.Host) *services.Signed) iter.Seq2[services.Host, *transition] {
	return func(yield func(services.Host, *transition) bool) {
		present := map[record.PublicKey]services.Host{}
		for _, h := range c.running.hosts {
			present[h.Key] = h
		}
		old, next, known := signedRoles{}, rolesOf(&c.file), map[[2]*role]*transition{}
		for _, h := range services.HostsOf(c.policy) {
			pair := [2]*role{old.of(fileOn(h), present[h.Key]), next.of(h)}
			if known[pair] == nil {
				edits := slices.DeleteFunc(editsOf(pair[0].services, pair[1].services), func(e edit) bool { return e.title() == "" })
				known[pair] = &transition{pair[0].services, pair[1].services, edits}
			}
			if !c.running.apart[h.Key.String()] && !yield(h, known[pair]) {
				return
			}
		}
	}
}

// Needed returns those of some values that have to stay until the hosts run the file, because their replacement is not there before.
// The plan may be nil.
func (p *Plan) Needed(ctx context.Context, env *cli.Env, paths []string) map[string]bool {
	if p == nil || len(paths) == 0 {
		return nil
	}
	all := p.compared.possibleTransitions()
	needed, unsure := map[string]bool{}, []string{}
	for _, path := range paths {
		mayRender := false
		for _, t := range all {
			needed[path] = needed[path] || t.needs(path)
			mayRender = mayRender || t.mayRender(path)
		}
		if mayRender && !needed[path] {
			unsure = append(unsure, path)
		}
	}
	for some := range slices.Chunk(unsure, rollout.MaxChanges) {
		for _, path := range rendered(ctx, env, some) {
			needed[path] = true
		}
	}
	return needed
}

// rendered asks the hosts which of some values their templates read. If one does not answer, that may be all of them.
func rendered(ctx context.Context, env *cli.Env, paths []string) (read []string) {
	answer, err := cli.Ask(ctx, env, env.Agent().KV.Rollout, &apiv1.RolloutRequest{Path: importer.CommonPrefix(paths), UsesOf: paths})
	if err != nil {
		return paths
	}
	for _, h := range answer.GetHosts() {
		if h.GetUses() == nil {
			return paths
		}
		for _, use := range h.GetUses().GetList() {
			for _, place := range use.GetPaths() {
				if use.GetTemplate() != "" && int(place) < len(paths) {
					read = append(read, paths[place])
				}
			}
		}
	}
	return read
}

// mayRender reports whether a value is within the reach of a template that ends or changes.
func (t *transition) mayRender(path string) bool {
	return slices.ContainsFunc(t.edits, func(e edit) bool {
		return e.old != nil && e.old.Kind == unit.Render && !e.continues(path) && record.Covers(e.old.Prefix(), path)
	})
}

// needs reports whether a service that ends or changes reads a value or its file, or whether another service takes over that file. This one
// may run already, and still wait for its values.
func (t *transition) needs(path string) bool {
	var files []string
	for i := range t.running {
		if file := fileOf(&t.running[i], path); file != "" {
			files = append(files, file)
		}
	}
	takesOver := func(d services.Definition) bool {
		return d.From != path && !d.Publishes() && slices.Contains(files, d.To)
	}
	losesIt := func(e edit) bool { return e.old != nil && !e.continues(path) && reads(e.old, path, files) }
	return slices.ContainsFunc(t.next, takesOver) || slices.ContainsFunc(t.edits, losesIt)
}

// continues reports whether a service uses a value after the edit as it did before. Then the edit replaces nothing, and a delete that
// waited for it would let a renamed file exist twice.
func (e edit) continues(path string) bool {
	switch {
	case e.next == nil, e.old.Kind != e.next.Kind, e.old.From != e.next.From, e.old.To != e.next.To:
		return false
	case e.old.Kind == unit.Mirror:
		return fileOf(e.old, path) == fileOf(e.next, path)
	}
	return !slices.ContainsFunc(e.differences(), func(d spec.Difference) bool { return !d.Quiet && d.Key != "on_change" })
}

// reads reports whether a value is a file of a mirror, or the text of a template. Files are those that mirrors make of it.
func reads(d *services.Definition, path string, files []string) bool {
	switch {
	case d.Kind == unit.Mirror:
		return fileOf(d, path) != ""
	case d.FromStore():
		return d.From == path
	}
	return slices.Contains(files, d.From)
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
