//go:build linux && !client

package deploycmd

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/deployrecord"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
	"syncagent/internal/text/shell"
)

// records compares the files of a run with the latest record of their name. Call read before all other comparisons, so that a write
// on condition of that record fails if another run comes in between.
type records struct {
	name     deployrecord.Name
	path     string        // of the deploy file, as a record has it
	in       *git.Checkout // nil: the deploy file is in no checkout
	subject  string        // of its commit
	checkout deployrecord.Checkout

	latest  deployrecord.Stored // zero: the name has no valid record, or denied is set
	entry   *apiv1.Entry        // of the path of latest, valid or not; nil: it has no value
	seen    record.Version      // the last write of that path before this run
	denied  error               // why the caller cannot read the records
	invalid error               // why entry is no record
	left    leftBehind
	undone  *apiv1.Entry // the list of undone deploys that checkUndone has seen; may be nil
}

// newRecords asks git about a deploy file.
func newRecords(f *file) (*records, error) {
	r := &records{}
	r.in, r.path = f.checkouts.Find(f.name)
	if r.in == nil {
		r.path = filepath.Base(f.name)
	}
	r.name = cmp.Or(deployrecord.Name(f.Name), deployrecord.DefaultName(r.path))
	for _, d := range f.Directories {
		include, exclude := d.selection.Patterns()
		s, err := deployrecord.NewSelection(d.Prefix, include, exclude)
		if err != nil {
			return nil, err
		}
		r.checkout.Selects = append(r.checkout.Selects, s)
	}
	if err := deployrecord.CheckSelects(r.checkout.Selects); err != nil {
		return nil, api.Errorf(api.CodeBadConfig, "%s: %w", f.name, err).WithHint("use fewer patterns, or split the deploy file")
	}
	if r.in == nil {
		return r, nil
	}
	if err := r.readHistory(); err != nil {
		return nil, cli.ReadFailure("git history of", f.name, err)
	}
	return r, nil
}

func (r *records) readHistory() error {
	head, err := r.in.Head()
	if err != nil || head.ID == "" {
		return err
	}
	history, err := r.in.History(head.ID, 1+deployrecord.MaxAncestors)
	if err != nil {
		return err
	}
	r.subject = head.Subject
	r.checkout.Commit = string(head.ID)
	r.checkout.Ancestors = asTexts(history.Commits[1:])
	r.checkout.Repository.Origin = r.in.Origin()
	if history.Complete() && len(history.Roots) > 0 {
		r.checkout.Repository.Root = string(history.Roots[len(history.Roots)-1])
	}
	return nil
}

func asTexts(commits []git.ID) (texts []string) {
	for _, id := range commits {
		texts = append(texts, string(id))
	}
	return texts
}

// read fetches the latest record, and finds the values that this run would leave behind. A lack of rights only sets denied.
func (r *records) read(ctx context.Context, env *cli.Env) (err error) {
	r.catchUp(ctx, env)
	r.denied = nil
	r.entry, err = readEntry(ctx, env, r.name.Latest())
	if api.CodeOf(err) == api.CodeDenied {
		r.denied = err
		return nil
	}
	if err != nil {
		return err
	}
	if r.entry == nil {
		return r.readDeleted(ctx, env)
	}
	r.seen = writeOf(r.entry.GetVersion())
	r.latest, r.invalid = storedOf(r.entry)
	if r.relation() == deployrecord.Beside || r.relation() == deployrecord.Foreign {
		r.readDeployed()
	}
	if r.relation() == deployrecord.Foreign {
		return nil
	}
	r.left, err = r.findLeft(ctx, env)
	return err
}

// readDeleted sets seen for a latest record that has no value. Its history may still have versions.
func (r *records) readDeleted(ctx context.Context, env *cli.Env) error {
	history, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: r.name.Latest(), Limit: 1})
	for _, e := range history.GetEntries() {
		r.seen = writeOf(e.GetVersion())
	}
	if api.CodeOf(err) == api.CodeNotFound {
		return nil
	}
	return err
}

// readDeployed adds the history of the deployed commit, if the checkout has fetched it. The record of a shallow clone lacks that.
func (r *records) readDeployed() {
	deployed := git.ID(r.latest.Lineage.Commit)
	if !r.in.Has(deployed) {
		return
	}
	history, _ := r.in.History(deployed, 1+deployrecord.MaxAncestors) // if that branch is damaged, the record decides alone
	r.checkout.Deployed = asTexts(history.Commits)
}

// catchUpTime limits the wait for records that only other hosts have.
const catchUpTime = 3 * time.Second

// catchUp has the agent fetch the records that connected hosts have. It ignores failures: a host that does not answer must not stop a
// run that does not need it.
func (r *records) catchUp(ctx context.Context, env *cli.Env) {
	timeout := min(env.Patience(catchUpTime), catchUpTime)
	question := &apiv1.WaitRequest{CatchUp: r.name.Prefix(), Connected: true, Timeout: durationpb.New(timeout)}
	_, _ = cli.Ask(ctx, env, env.Agent().KV.Wait, question)
}

// storedOf returns the record in an entry. Its author comes from the signature, never from the value.
func storedOf(e *apiv1.Entry) (deployrecord.Stored, error) {
	decoded, err := deployrecord.Decode(e.GetValue())
	if err != nil {
		return deployrecord.Stored{}, err
	}
	version, _, err := record.ParseVersion(e.GetVersion())
	return deployrecord.Stored{Record: decoded, Author: e.GetAuthor(), Version: version}, err
}

func (r *records) relation() deployrecord.Relation { return r.latest.Relate(r.checkout) }

// reselects reports whether the deploy file selects other paths than the latest record.
func (r *records) reselects() bool {
	was, is := r.latest.Selects, r.checkout.Selects
	return !r.latest.Version.IsZero() && len(deployrecord.Without(was, is))+len(deployrecord.Without(is, was)) > 0
}

// checkRecord returns why the latest record forbids a run, or nil. An older checkout that changes nothing undoes nothing, so it passes.
func (c *comparison) checkRecord(ctx context.Context, env *cli.Env, overwrite, leaveBehind bool) error {
	r := c.records
	switch {
	case r.relation() == deployrecord.Foreign:
		return api.Errorf(api.CodePrecondition, "two repositories have the name %s: the other one has deployed %s", r.name, r.deployed()).
			WithHint("set another `name` in the deploy file\nif this repository replaces the other one, run `syncagent rm %s%s`", shell.Quote(r.name.Latest()), c.quotedFlags)
	case r.relation() == deployrecord.Behind && !overwrite && (c.differs() || r.reselects()):
		return api.Errorf(api.CodePrecondition, "this checkout, at %.12s, is behind the deployed commit %s", r.checkout.Commit, r.deployed()).
			WithHint("run `git pull`; to take a commit back, use `git revert`\n`syncagent apply --overwrite` deploys the older commit anyway")
	case len(r.left.paths) > 0 && !leaveBehind:
		return c.leftError(ctx, env)
	}
	return c.checkUndone(ctx, env, overwrite)
}

// deployed describes the deployed commit for a message.
func (r *records) deployed() string {
	text := fmt.Sprintf("%.12s", r.latest.Lineage.Commit)
	if r.latest.Commit != "" && r.latest.Message != "" {
		text += fmt.Sprintf(" %.72q", r.latest.Message)
	}
	return fmt.Sprintf("%s (by %s, %s)", text, authorOf(r.entry), cli.TimeOf(r.entry.GetHlc()))
}

// printNotes tells the user what the records could not prove.
func (r *records) printNotes(env *cli.Env) {
	if r.denied != nil {
		env.Warn("cannot tell whether this checkout is behind, or leaves values behind: %s", api.ErrorOf(r.denied).Message)
		env.Hint("the caller and the host of its agent need the rule `NAME %s read`", r.name.Prefix())
	}
	if r.invalid != nil {
		env.Warn("%s, which %s wrote, does not count: %v", r.name.Latest(), authorOf(r.entry), r.invalid)
	}
	if r.relation() == deployrecord.Beside {
		env.Note("the history of this checkout does not have the deployed commit %s", r.deployed())
	}
	if len(r.left.hidden) > 0 {
		env.Warn("cannot tell whether values are left behind below %s, for lack of the right to read there", cli.Some(r.left.hidden))
	}
}
