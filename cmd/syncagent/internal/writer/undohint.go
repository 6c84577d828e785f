package writer

import (
	"context"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

// maxUndos limits the commands in one hint.
const maxUndos = 10

// undoHint returns lines with the commands that take back what hosts have refused: the command's own writes, or else the changes that it
// has found in place. It is the first hint, because the repair of one path would release the rest of a bad write.
func (w *Writer) undoHint(ctx context.Context, own bool) string {
	var writes []string
	if own {
		writes = slices.Sorted(maps.Keys(w.own.writes))
		slices.Reverse(writes)
	}
	var ids []string
	request := &apiv1.ChangesRequest{Prefix: w.scope, Results: len(writes) == 0}
	short, cancel := w.env.WithShortTimeout(ctx)
	defer cancel()
	_ = cli.Receive(short, w.env, w.env.Agent().Changes.Log, request, func(r *apiv1.ChangesResponse) error { // the writes have IDs of their own
		c, before := r.GetChange(), len(writes)
		writes = slices.DeleteFunc(writes, func(write string) bool { return slices.Contains(c.GetWrites(), write) })
		if len(writes) < before || len(c.GetResult().GetRefusedBy()) > 0 {
			ids = append(ids, c.GetId())
		}
		return nil
	})
	for _, write := range writes {
		ids = append(ids, idOf(write))
	}
	quotedAgent := w.flags().Agent
	quotedFlags, hint := quotedAgent+w.keyFlag, ""
	for _, id := range ids[:min(len(ids), maxUndos)] {
		if w.own.hasPuts || !w.deletesOnlyRegistrations(short, id) {
			hint += undoLine(id, quotedFlags)
		}
	}
	for _, c := range w.refusedToo(short, ids) {
		hint += "the cause may be a change by " + api.ChangeAuthor(c) + ", which is refused too: syncagent undo " + shell.Quote(api.ChangeID(c.GetId())) + quotedFlags + "\n"
	}
	if len(ids) == 0 || len(ids) > maxUndos {
		hint += "`syncagent log" + quotedAgent + "` lists the changes, and `syncagent undo ID" + quotedFlags + "` takes one back\n"
	}
	return hint
}

// deletesOnlyRegistrations reports whether a change is known to have deleted nothing but registrations and locks. Undo refuses such a
// change, because only their hosts write them.
func (w *Writer) deletesOnlyRegistrations(ctx context.Context, id string) bool {
	var own, others int
	err := cli.Receive(ctx, w.env, w.env.Agent().Changes.Log, &apiv1.ChangesRequest{Id: id}, func(r *apiv1.ChangesResponse) error {
		for _, p := range r.GetPaths() {
			if p.GetBeforeIsOwn() && p.GetAfter().GetDeleted() {
				own++
			} else {
				others++
			}
		}
		return nil
	})
	return err == nil && own > 0 && others == 0
}

// refusedToo returns the changes before these that the same hosts refuse. A mirror tests its files together, so one bad value holds up
// all later ones. Its prefix is not known here, so this looks below the first name of the scope.
func (w *Writer) refusedToo(ctx context.Context, ids []string) (earlier []*apiv1.LoggedChange) {
	top, _, _ := strings.Cut(strings.TrimPrefix(w.scope, "/"), "/")
	var hosts []string
	request := &apiv1.ChangesRequest{Prefix: "/" + top, Results: true}
	_ = cli.Receive(ctx, w.env, w.env.Agent().Changes.Log, request, func(r *apiv1.ChangesResponse) error { // it is only a hint
		c := r.GetChange()
		switch refusers := c.GetResult().GetRefusedBy(); {
		case slices.Contains(ids, c.GetId()):
			hosts = append(hosts, refusers...)
		case slices.ContainsFunc(refusers, func(host string) bool { return slices.Contains(hosts, host) }):
			earlier = append(earlier, c)
		}
		return nil
	})
	return earlier[:min(len(earlier), maxUndos)]
}

// UndoHint returns a line with the command that takes back one write, which is given by its version.
func UndoHint(env *cli.Env, write string) string { return undoLine(idOf(write), agentFlags(env)) }

func undoLine(id, quotedFlags string) string {
	return "to take the change back: syncagent undo " + shell.Quote(api.ChangeID(id)) + quotedFlags + "\n"
}

func idOf(write string) string {
	_, id, _ := strings.Cut(write, "-")
	return id
}
