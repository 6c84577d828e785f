package valuecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// restoreDeleted restores what was deleted. What has expired stays away. Of several deletes, some were probably meant, so it asks first.
func (r *restorer) restoreDeleted(ctx context.Context, prefix string, yes bool) error {
	var confirmed map[string]*deletion // nil: everything
	if !yes {
		var err error
		confirmed, err = r.confirmUndo(ctx, prefix)
		if err != nil {
			return err
		}
	}
	takes := func(path string) bool { return confirmed == nil || confirmed[path] != nil } // others were deleted meanwhile
	return r.restoreListed(ctx, &apiv1.ListRequest{Prefix: prefix, BeforeDelete: true}, 0, takes)
}

// deletion is a write that has deleted paths, or a command that has made several such writes.
type deletion struct {
	first  *apiv1.Entry // one of its deletes
	hlc    record.HLC
	batch  bool   // it has changed more than one path
	undone int    // how many paths the restore would bring back
	path   string // one of these
}

// maxWritePause is the longest time between two writes of one command. It separates an interrupted command from the next one.
const maxWritePause = 30 * time.Second

// continuesIn reports whether two writes belong to one command. A command such as `rm -r` sends full batches, and marks only its last
// write as complete. Deleting a single path does not set that mark either.
func (d *deletion) continuesIn(next *deletion) bool {
	return d.batch && !d.hlc.Complete() && next.hlc.Time().Sub(d.hlc.Time()) <= maxWritePause
}

// commandsOf joins writes into the commands that made them, oldest first. It leaves out those that a restore would not undo.
func commandsOf(writes []*deletion) (commands []*deletion) {
	slices.SortFunc(writes, func(a, b *deletion) int { return cmp.Compare(a.hlc, b.hlc) })
	lastWrite, lastCommand := map[string]*deletion{}, map[string]*deletion{} // by author
	for _, w := range writes {
		author := w.first.GetAuthor()
		if last := lastWrite[author]; last == nil || !last.continuesIn(w) {
			lastCommand[author] = &deletion{first: w.first, hlc: w.hlc}
			commands = append(commands, lastCommand[author])
		}
		lastWrite[author] = w
		command := lastCommand[author]
		command.undone += w.undone
		command.path = cmp.Or(command.path, w.path)
	}
	return slices.DeleteFunc(commands, func(c *deletion) bool { return c.undone == 0 })
}

// listDeletions returns the writes that have deleted paths at or below a prefix, and the write of each path.
func (r *restorer) listDeletions(ctx context.Context, prefix string) (writes []*deletion, byPath map[string]*deletion, err error) {
	byWrite := map[record.ID]*deletion{}
	byPath = map[string]*deletion{}
	request := &apiv1.ListRequest{Prefix: prefix, Deleted: true}
	err = r.list(ctx, request, func(e *apiv1.Entry) error {
		if e.GetExpires() != nil {
			return nil
		}
		v, _, err := record.ParseVersion(e.GetVersion())
		if err != nil {
			return err
		}
		if byWrite[v.Write] == nil {
			byWrite[v.Write] = &deletion{first: e, hlc: v.HLC}
		}
		w := byWrite[v.Write]
		w.batch = w.batch || v.Index > 0
		byPath[e.GetPath()] = w
		return nil
	})
	return slices.Collect(maps.Values(byWrite)), byPath, err
}

// deletesNamed is how many deletes the question lists.
const deletesNamed = 10

// confirmUndo asks before a restore that would undo the deletes of several commands. It returns the paths that it has considered.
func (r *restorer) confirmUndo(ctx context.Context, prefix string) (map[string]*deletion, error) {
	writes, byPath, err := r.listDeletions(ctx, prefix)
	if err != nil || len(writes) < 2 {
		return byPath, err
	}
	err = r.list(ctx, &apiv1.ListRequest{Prefix: prefix, BeforeDelete: true}, func(e *apiv1.Entry) error {
		if w := byPath[e.GetPath()]; w != nil && !e.GetDropped() {
			w.undone++
			w.path = cmp.Or(w.path, e.GetPath())
		}
		return nil
	})
	commands := commandsOf(writes)
	if err != nil || len(commands) < 2 {
		return byPath, err
	}
	slices.Reverse(commands)
	list := ""
	for _, c := range commands[:min(len(commands), deletesNamed)] {
		list += fmt.Sprintf("\n  %s  %s deleted %s", cli.ExactTimeOf(c.first.GetHlc()), api.AuthorOf(c.first), c.path)
		if c.undone > 1 {
			list += fmt.Sprintf(" and %d more", c.undone-1)
		}
	}
	r.env.Warn("this undoes %d separate deletes; the latest are:%s", len(commands), list)
	last := commands[0]
	if last.undone == 1 {
		r.env.Hint("to undo only the last one: syncagent restore %s --deleted", shell.Quote(last.path))
	} else {
		before := cli.FormatAt(last.hlc.Time().Add(-time.Millisecond))
		r.env.Hint("to undo the last one and all later changes: syncagent restore %s --at %s", shell.Quote(prefix), shell.Quote(before))
	}
	err = r.env.Confirm(r.DryRun, fmt.Sprintf("undo all %d deletes", len(commands)))
	if api.CodeOf(err) == "usage" { // there is no terminal
		err = api.ErrorOf(err).WithHint("add -y; -n lists what would come back")
	}
	return byPath, err
}
