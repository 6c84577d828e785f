package mirror

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// The stored version of a file need not work any more on a host where somebody has changed it: a package that removes its configuration
// also removes the plugin that this loads. So the check sees an undo first. If it fails with the undo and passes without it, the edit
// stays until an operator confirms the undo. That is no refusal of a change: the step continues without the path.

// editsFile has a keptEdits. It is no part of the journal, because earlier releases refuse a journal with an unknown field.
const editsFile = ".edits"

const whyEditStays = "it was edited or removed on this host, and the check fails if that is undone, so the edit stays"

// keptEdits outlasts a restart, after which the check may fail for a while with any files.
type keptEdits struct {
	// Attrs are the settings for mode and owner in the last pass. With other ones, a file that differs only by these is no edit.
	Attrs string            `json:"attrs"`
	Edits map[string]string `json:"edits,omitempty"` // path -> see editGuard.digest
}

// editGuard decides which local edits stay.
type editGuard struct {
	site
	commands *commands
	board    *board

	saved keptEdits            // as of the last pass
	kept  map[string]plan.Item // the undos that this pass has left out
}

// checksUndos reports whether a check can judge an undo before the edit is lost.
func (o *Options) checksUndos() bool { return o.Mode == ModePull && o.checksAhead() }

// load reads the decisions of earlier sessions. If they are lost, the check judges the edits again.
func (g *editGuard) load() {
	if !g.o.checksUndos() {
		return
	}
	text, err := g.state.ReadFile(editsFile)
	if err != nil || json.Unmarshal(text, &g.saved) != nil {
		g.saved = keptEdits{}
	}
}

// beginPass has the pass look at the edits that have stayed so far.
func (g *editGuard) beginPass() {
	g.kept = map[string]plan.Item{}
	for path := range g.saved.Edits {
		g.todo.mark(path)
	}
}

// endPass saves and posts the edits that stay. The paths of a refused refill count as such, so that an operator can confirm them.
func (g *editGuard) endPass(unfilled []string) {
	if !g.o.checksUndos() {
		return
	}
	now, paths := keptEdits{Attrs: g.attrs(), Edits: map[string]string{}}, layout.NewSet(unfilled...)
	for path, i := range g.kept {
		if b, _ := g.j.Base(path); b.Version == i.Base.Version { // else a later step has replaced the file
			now.Edits[path] = g.digest(i)
			paths[path] = true
		}
	}
	g.board.postEdits(paths)
	if now.Attrs == g.saved.Attrs && maps.Equal(now.Edits, g.saved.Edits) {
		return
	}
	g.saved = now
	text, _ := json.Marshal(now) // strings always have an encoding
	if err := g.state.WriteFile(editsFile, text); err != nil {
		g.o.Log.Warn("cannot record which local edits stay, so a restart checks them again", "dir", g.o.Dir, "error", err)
	}
}

func (g *editGuard) attrs() string {
	return fmt.Sprintf("%04o %d:%d", g.o.FileMode, g.dir.ids.user, g.dir.ids.group)
}

// digest names an edit, the version that it replaces, and the check that has judged it.
func (g *editGuard) digest(i plan.Item) string {
	file := i.OnDisk
	text := fmt.Appendln(nil, g.o.digestCheck(), i.Base.Version, file.Kind, file.Size, file.Mode, file.Fingerprint.ModTime)
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// isUndo reports whether a write only takes a local edit back.
func (g *editGuard) isUndo(i plan.Item) bool {
	newAttrs := i.OnDisk.SameAsBase && g.saved.Attrs != g.attrs()
	return !i.RemoteChange() && localEdit(i) != "" && !newAttrs
}

// hasStayed reports whether the check has refused to undo this very edit.
func (g *editGuard) hasStayed(i plan.Item) bool {
	if earlier, kept := g.kept[i.Path]; kept {
		return g.digest(earlier) == g.digest(i)
	}
	return g.saved.Edits[i.Path] == g.digest(i)
}

// withoutKept returns the plan of a step without the undos of the edits that stay.
func (g *editGuard) withoutKept(ctx context.Context, p plan.Plan, try dryRun) (plan.Plan, error) {
	if !g.o.checksUndos() || !slices.ContainsFunc(p.Write, g.isUndo) {
		return p, nil
	}
	var others, stay, fresh []plan.Item
	for _, i := range p.Changes() {
		switch {
		case !g.isUndo(i), g.board.mayUndo(i.Path):
			others = append(others, i)
		case g.hasStayed(i):
			stay = append(stay, i)
		default:
			fresh = append(fresh, i)
		}
		delete(g.kept, i.Path)
	}
	if len(fresh) > 0 || g.once { // to call Once is to ask for another try
		stay = g.judge(ctx, try, others, stay, fresh)
	}
	for _, i := range stay {
		g.kept[i.Path] = i
		g.todo.done(i.Path)
	}
	p.SetChanges(withoutItems(p.Changes(), stay))
	return p, ctx.Err()
}

// judge returns the undos to leave out of a step. It first tries all, since an edit that has stayed may belong with a fresh one, as a
// certificate does with its key.
func (g *editGuard) judge(ctx context.Context, try dryRun, others, stayed, fresh []plan.Item) []plan.Item {
	end := time.Now().Add(2 * g.o.Timeout) // later changes wait meanwhile
	r, seen := try(ctx, slices.Concat(others, stayed, fresh))
	switch {
	case !seen:
		return stayed
	case r.Err == nil:
		return nil
	}
	search := choreSearch{
		inTime: func() bool { return ctx.Err() == nil && time.Now().Before(end) },
		passes: func(undos []plan.Item) bool { return try.passes(ctx, slices.Concat(others, undos)) },
	}
	stay := slices.Concat(stayed, search.refused(fresh))
	if len(stay) > 0 {
		g.commands.refused(whyEditStays, r.Output)
	}
	return stay
}

// withoutItems returns the items whose paths are not among some others.
func withoutItems(all, others []plan.Item) []plan.Item {
	drop := layout.NewSet(plan.Paths(others)...)
	return slices.DeleteFunc(slices.Clone(all), func(i plan.Item) bool { return drop[i.Path] })
}
