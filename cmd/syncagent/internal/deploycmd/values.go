//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/batch"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/sys/pause"
)

// This file has the steps that concern values. Only write writes, and only what a comparison has found.

// step is the changes that go into one write, and the directories that they come from.
type step struct {
	changes     []importer.Change
	directories []*values
}

// stepOf returns the step with those changes of all directories that takes selects.
func (d *deploy) stepOf(takes func(importer.Change) bool) (s step) {
	for _, v := range d.values {
		before := len(s.changes)
		for _, c := range v.Changes {
			if takes(c) {
				s.changes = append(s.changes, c)
			}
		}
		if len(s.changes) > before {
			s.directories = append(s.directories, v)
		}
	}
	return s
}

// write sends the changes of a step as one write, up to the limits of a write, and adds their versions to d.written. It fails with
// CodePrecondition if a path no longer has the version that was compared. The result can wait for the write.
func (d *deploy) write(ctx context.Context, s step) (*writer.Writer, error) {
	w, err := writer.New(ctx, d.env, d.options.write)
	if err != nil {
		return nil, err
	}
	versions, err := d.recorder.writeWith(ctx, w, s.changes)
	maps.Copy(d.written, versions)
	for _, v := range s.directories {
		d.report.values[v.directory].progress(d.countWritten(v), len(v.Changes))
	}
	if e := api.ErrorOf(err); api.CodeOf(err) == api.CodePrecondition {
		return nil, e.WithHint("something has changed since this run compared it; apply the newest commit again")
	}
	return w, err
}

func (d *deploy) countWritten(v *values) (count int) {
	for _, c := range v.Changes {
		if d.written[c.Path] != "" {
			count++
		}
	}
	return count
}

// putValues writes a step, and waits for the hosts. A refusal does not end the run where judgedAgain reports that other commands are
// about to judge a changed path.
func (d *deploy) putValues(ctx context.Context, s step, judgedAgain func(path string) bool) error {
	if len(s.changes) == 0 {
		return nil
	}
	w, err := d.write(ctx, s)
	if err != nil {
		return err
	}
	failed, err := d.awaitValues(ctx, w, s.directories)
	final := func(v *values) bool { return !slices.ContainsFunc(v.Paths(), judgedAgain) }
	if api.CodeOf(err) != api.CodeReplicas || len(failed) == 0 || slices.ContainsFunc(failed, final) {
		return err
	}
	for _, v := range failed {
		d.env.Note("%s is not in force yet; its services change next, and then the hosts are asked again", v.Prefix)
	}
	return nil
}

// awaitRest waits for the directories that no wait has confirmed yet.
func (d *deploy) awaitRest(ctx context.Context) error {
	rest := slices.DeleteFunc(slices.Clone(d.values), func(v *values) bool {
		return slices.ContainsFunc(d.waits, func(w wait) bool { return slices.Contains(w.directories, v) })
	})
	if len(rest) == 0 {
		return nil
	}
	w, err := writer.New(ctx, d.env, d.options.write)
	if err != nil {
		return err
	}
	w.MayBeAlone = !slices.ContainsFunc(rest, (*values).differ)
	_, err = d.awaitValues(ctx, w, rest)
	return err
}

// awaitValues waits until the hosts have what w has written, and all else that the store has of some directories. It returns the
// directories that are to blame for an error.
func (d *deploy) awaitValues(ctx context.Context, w *writer.Writer, all []*values) (failed []*values, _ error) {
	if err := expect(ctx, d.env, w, all, d.written); err != nil {
		return nil, err
	}
	err := w.AwaitHosts(ctx)
	switch {
	case err == nil:
		d.waits = append(d.waits, wait{w, all})
	case len(all) > 1 && api.CodeOf(err) == api.CodeReplicas:
		failed = d.findUnconfirmed(ctx, all, w.Refused())
	}
	if err != nil && len(failed) == 0 {
		failed = all
	}
	for _, v := range all {
		d.report.values[v.directory].confirm(!slices.Contains(failed, v))
	}
	return failed, err
}

// expect adds to the wait of w the versions that the store has of some directories. Written has those of this run.
func expect(ctx context.Context, env *cli.Env, w *writer.Writer, all []*values, written map[string]string) error {
	for _, v := range all {
		for _, kept := range v.Kept() {
			w.Expect(kept.Path, kept.Version)
		}
		for _, c := range v.Changes {
			if c.Put != nil && written[c.Path] != "" {
				w.Expect(c.Path, written[c.Path])
			}
		}
	}
	deletes, err := importer.Deletes(ctx, writer.SessionOf(env, env.Agent()), rehearsalsOf(all))
	for _, gone := range slices.Concat(deletes...) {
		w.ExpectDeleted(gone.Path, gone.Version)
	}
	return err
}

// findRefusals returns the hosts that have refused something that the store has, and that the directories would leave as it is.
func (c *comparison) findRefusals(ctx context.Context, env *cli.Env) ([]*apiv1.HostProgress, error) {
	w, err := writer.New(ctx, env, writer.Options{Wait: "connected"})
	if err != nil {
		return nil, err
	}
	if err := expect(ctx, env, w, c.values, nil); err != nil {
		return nil, err
	}
	return w.Refusals(ctx)
}

// lookTime limits the looks of findUnconfirmed once a wait has run out of time.
const lookTime = 2 * time.Second

// findUnconfirmed follows a wait for several directories that has failed, and asks about each. A refusal ends a wait at once, so the
// hosts may still be working on the others. They get time for that until a wait fails for another reason.
func (d *deploy) findUnconfirmed(ctx context.Context, all []*values, refused bool) (failed []*values) {
	quiet := d.env.Aside(io.Discard) // the wait for all has said what is wrong
	for refused && len(all) > 0 {
		w, err := d.awaitOne(ctx, quiet, all[0])
		if err != nil {
			failed = append(failed, all[0])
			refused = w != nil && w.Refused()
		}
		all = all[1:]
	}
	quiet.Timeout, quiet.Deadline = lookTime, time.Now()
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	for _, v := range all {
		if _, err := d.awaitOne(ctx, quiet, v); err != nil {
			failed = append(failed, v)
		}
	}
	return failed
}

func (d *deploy) awaitOne(ctx context.Context, env *cli.Env, v *values) (*writer.Writer, error) {
	w, err := writer.New(ctx, env, d.options.write)
	if err != nil {
		return nil, err
	}
	w.MayBeAlone = !v.differ()
	if err := expect(ctx, env, w, []*values{v}, d.written); err != nil {
		return nil, err
	}
	return w, w.AwaitHosts(ctx)
}

// wait is a wait that has succeeded.
type wait struct {
	*writer.Writer
	directories []*values
}

// verify fails unless the store still has the files of all directories, as far as the awaited hosts know. The waits cannot tell, because a
// later version of a path satisfies them. Nor can the conditions of a write: they know only the writes that have reached its agent.
func (d *deploy) verify(ctx context.Context) error {
	if len(d.waits) == 0 {
		return nil
	}
	var doubt error
	for _, w := range d.waits {
		doubt = cmp.Or(doubt, w.CatchUpWithAwaited(ctx, commonPrefix(w.directories)))
	}
	session := writer.SessionOf(d.env, d.env.Agent())
	differences, err := importer.Differences(ctx, session, rehearsalsOf(d.values), d.written, d.waits[0].CatchUpTime())
	var changed batch.Named
	for n, paths := range differences {
		for _, path := range paths {
			changed.Add(path)
			d.report.values[d.values[n].directory].State = unconfirmed
		}
	}
	doubt = cmp.Or(doubt, err)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case changed.Count > 0:
		return api.Errorf(api.CodeReplicas, "somebody else has written during this run, so the fleet differs from %s at %s", d.name, changed).
			WithHint("`syncagent history PATH` names the author; apply the newest commit again")
	case api.CodeOf(doubt) == api.CodeDenied: // the new policy may have taken the right
		d.env.Warn("cannot tell whether somebody else has written during this run: %v", api.ErrorOf(doubt))
	case doubt != nil:
		return api.Errorf(api.CodeReplicas, "stored, but cannot tell whether somebody else has written during this run: %v", api.ErrorOf(doubt)).
			WithHint("repeat the command; `syncagent hosts --connections` shows the connections")
	}
	return nil
}

// compareDeferred compares the directories that only the new policy lets the caller read. If that policy has changed values, as
// after --drop, it compares all directories again, because the versions that the check has found may be void.
func (d *deploy) compareDeferred(ctx context.Context) error {
	all := d.policyDiffers() && d.policy.ChangesValues
	deferred := slices.DeleteFunc(slices.Clone(d.values), func(v *values) bool { return !v.deferred && !all })
	if len(deferred) == 0 {
		return nil
	}
	signer, err := d.options.write.Agent(d.env)
	if err != nil {
		return err
	}
	d.awaitArrival(ctx, deferred)
	session := writer.SessionOf(d.env, signer)
	stored, err := readStored(ctx, session, deferred)
	if err != nil {
		return err
	}
	for n, v := range deferred {
		v.deferred = false
		err := v.rehearse(ctx, session, stored[n], nil)
		if err := cmp.Or(err, v.Refusal); err != nil {
			return inDirectory(v.directory, err)
		}
		line := d.report.values[v.directory]
		line.State = unchanged
		if v.differ() {
			line.State = notApplied
		}
	}
	return nil
}

const (
	arrivalTime = 10 * time.Second       // how long values may be on their way
	arrivalPoll = 100 * time.Millisecond // the pause between two looks for them
)

// awaitArrival gives the agent time to fetch the values that the new policy lets it read. The comparison fails if some are still missing.
func (d *deploy) awaitArrival(ctx context.Context, all []*values) {
	ctx, cancel := context.WithTimeout(ctx, min(d.env.Patience(arrivalTime), arrivalTime))
	defer cancel()
	for _, v := range all {
		for _, prefix := range v.subtrees() {
			for d.env.CheckArrived(ctx, prefix) != nil {
				if !pause.For(ctx, arrivalPoll) {
					return
				}
			}
		}
	}
}
