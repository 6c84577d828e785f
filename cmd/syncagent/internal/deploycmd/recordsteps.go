//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/internal/deployrecord"
	"syncagent/internal/sys/pause"
)

// This file has the steps of apply that concern its record.

// prepareRecord sets d.recorder, and makes sure of its rights. A run that changes nothing needs no record. If it may, it still stores a
// newer commit as the deployed one: that commit may revert another, whose job is yet to run.
func (d *deploy) prepareRecord(ctx context.Context, may rights, signer *client.Client) error {
	r := d.records
	idle := !d.differs() && !d.publishes && !r.reselects()
	if idle && (r.checkout.Commit == "" || r.relation() == deployrecord.Same || d.isOlder() || r.denied != nil) {
		return nil //nolint:nilerr // a run that changes nothing needs no right to the records
	}
	author, name, err := may.author(ctx)
	if err != nil {
		return err
	}
	next := &recorder{records: r, env: d.env, signer: signer, author: author.String(), idle: idle, record: d.newRecord()}
	err = may.checkWrite(ctx, next.paths(), d.policyDiffers())
	switch {
	case api.CodeOf(err) == api.CodeDenied && idle:
		return nil
	case api.CodeOf(err) == api.CodeDenied:
		return api.Errorf(api.CodeDenied, "cannot store the record of this deploy: %w", err).
			WithHint("add the rule `%s %s rw` to %s", name, r.name.Prefix(), cmp.Or(d.Policy, "the policy, with `syncagent acl edit`"))
	case err != nil:
		return err
	case r.denied != nil && !d.defers(r.name.Prefix()):
		return api.Errorf(api.CodeDenied, "cannot read the record of the last deploy: %w", r.denied).
			WithHint("add the rule `%s %s rw` to %s; the host of the agent needs `read` there", name, r.name.Prefix(), cmp.Or(d.Policy, "the policy"))
	}
	d.recorder = next
	return nil
}

// isOlder reports whether the run must write nothing, because its record would make an older commit the deployed one.
func (d *deploy) isOlder() bool {
	return d.records.relation() == deployrecord.Behind && !d.options.Overwrite
}

func (d *deploy) newRecord() deployrecord.Record {
	r := d.records
	next := deployrecord.Record{
		Run: deployrecord.RunID(time.Now(), rand.Uint32()), File: r.path, Message: cmp.Or(d.options.message, r.subject),
		Commit: r.checkout.Commit, Edited: r.checkout.Commit != "" && d.edited(), Selects: r.checkout.Selects,
	}
	next.Files = r.latest.Files
	if !next.Edited && !d.options.Overwrite { // other checkouts lack a file that was saved and not committed
		next.Files = next.Files.With(d.stamps)
	}
	return next
}

// beginRecord stores the record of a run that has no part to write. If another run has come in between, verify decides at the end: that
// run may have the same commit.
func (d *deploy) beginRecord(ctx context.Context) error {
	if d.records.denied == nil || d.recorder == nil { // otherwise the new policy brings the right
		d.records.printNotes(d.env)
	}
	if d.isOlder() {
		d.env.Note("this checkout is behind the deployed commit %s", d.records.deployed())
	}
	if left := d.records.left.paths; len(left) > 0 {
		d.env.Note("leaving %s in the store", api.Counted(len(left), "value"))
	}
	if d.recorder == nil || d.differs() || d.publishes {
		return nil
	}
	err := d.recorder.store(ctx)
	if api.CodeOf(err) == api.CodePrecondition && d.recorder.idle {
		return nil
	}
	return err
}

// recordPolicy adds the policy that the run has signed, if any, to its record. The records that only this policy lets the caller read
// are judged first.
func (d *deploy) recordPolicy(ctx context.Context) error {
	if !d.policy.Signed() {
		return nil
	}
	if r := d.records; r.denied != nil {
		deadline := time.Now().Add(min(d.env.Patience(arrivalTime), arrivalTime))
		err := r.read(ctx, d.env)
		for api.CodeOf(err) == api.CodeNotArrived && time.Now().Before(deadline) && pause.For(ctx, arrivalPoll) {
			err = r.read(ctx, d.env)
		}
		if err := cmp.Or(err, r.denied, d.checkRecord(ctx, d.env, d.options.Overwrite, d.options.leaveBehind)); err != nil {
			return err
		}
	}
	return d.recorder.signedPolicy(ctx, d.policy.Last())
}
