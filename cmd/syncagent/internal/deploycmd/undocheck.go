package deploycmd

import (
	"context"
	"encoding/hex"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// This file has all that undo does before it writes.

// lastLook limits the wait for later changes that only other hosts have.
const lastLook = 2 * time.Second

// check reads the change, plans each part with its guards, and prints the plan.
func (u *undo) check(ctx context.Context, id string) (err error) {
	question := &apiv1.WaitRequest{CatchUp: "/", Connected: true, Timeout: durationpb.New(min(u.env.Patience(lastLook), lastLook))}
	_, _ = cli.Ask(ctx, u.env, u.env.Agent().KV.Wait, question) // a host that does not answer must not stop an undo
	u.change, err = readChange(ctx, u.env, id, false)
	if err != nil {
		return err
	}
	if err := u.checkWhole(); err != nil {
		return err
	}
	u.later, err = readLater(ctx, u.env, u.change)
	if err != nil {
		return err
	}
	clashes := u.values.plan(u.change.values, u.later)
	var ofServices []clash
	u.services, ofServices, err = u.earlierServices(ctx)
	if err != nil {
		return err
	}
	inForce, ofPolicy := u.comparePolicy()
	clashes = slices.Concat(clashes, ofServices, ofPolicy)
	if len(clashes) > 0 {
		return u.clashError(clashes)
	}
	if err := u.planTexts(ctx, inForce); err != nil {
		return err
	}
	if err := u.print(ctx); err != nil {
		return err
	}
	return u.checkAllowed(ctx)
}

// checkWhole fails unless this agent has all of the change, and all that was there before.
func (u *undo) checkWhole() error {
	c, id := u.change, u.change.shortID()
	gone := func(what string) error {
		return api.Errorf(api.CodePrecondition, "cannot undo %s: %s", id, what).
			WithHint("%s", joinHints("another host may still have it (store.history), or a backup; `syncagent log "+shell.Quote(id)+u.quotedAgent+"` shows the rest", u.byHand()))
	}
	switch p := c.policy; {
	case c.GetOwn():
		return api.Errorf(api.CodePrecondition, "%s is a heartbeat, a lock or another write of syncagent itself", id).
			WithHint("`syncagent registrations pause` ends a registration, and `syncagent rm` removes any value")
	case c.GetDenied():
		return api.Errorf(api.CodeDenied, "%s has parts that this caller or its agent may not read", id).
			WithHint("undo it with a key and on a host that may read all of it; for a deploy that includes /syncagent/deploys")
	case c.GetIncomplete():
		return gone("some of its versions have left the history, or have not arrived")
	case c.services != nil && c.services.gone:
		return gone("the history no longer has the services file before it")
	case p != nil && p.after != nil && p.after.Serial == 1:
		return api.Errorf(api.CodePrecondition, "%s is the first policy, so there is none to go back to", id).WithHint("`syncagent acl edit%s` changes it", u.quotedAgent)
	case p != nil && (p.before == nil || p.after == nil):
		return api.Errorf(api.CodePrecondition, "cannot undo %s: this agent no longer has the policy before it", id).WithHint("%s", u.byHand())
	case p != nil:
		u.policyChange = policy.Undo{Before: p.before, After: p.after, Deployed: c.GetDeploy() != ""}
		if err := u.policyChange.CheckNotLasting(); err != nil {
			return err
		}
	}
	for _, p := range c.values {
		switch before := p.GetBefore(); {
		case isLeftToHost(p):
		case before.GetAwaited():
			return api.Errorf(api.CodeNotArrived, "the earlier value of %s has not arrived", before.GetPath()).WithHint("%s", api.CodeNotArrived.Hint())
		case before.GetErased():
			return api.Errorf(api.CodePrecondition, "cannot undo %s: the earlier value of %s was erased", id, before.GetPath()).WithHint("%s", u.byHand())
		case before.GetDropped():
			return gone("the history no longer has the earlier value of " + before.GetPath())
		}
	}
	return nil
}

func joinHints(hints ...string) string { return strings.TrimSpace(strings.Join(hints, "\n")) }

// maxCommands limits the commands of one kind in a hint.
const maxCommands = 10

// byHand returns a hint with the commands that take the parts of the change back, whatever has happened since.
func (u *undo) byHand() string {
	c := u.change
	var commands []string
	values := slices.DeleteFunc(slices.Clone(c.values), isLeftToHost)
	for _, p := range values[:min(len(values), maxCommands)] {
		quotedPath := shell.Quote(p.GetAfter().GetPath())
		switch before := p.GetBefore(); {
		case before.GetDropped():
			commands = append(commands, "syncagent put "+quotedPath+" @FILE"+u.quotedFlags)
		case before.GetDeleted() || p.GetBeforeIsOwn():
			commands = append(commands, "syncagent rm "+quotedPath+u.quotedFlags)
		default:
			commands = append(commands, "syncagent restore "+quotedPath+" "+shell.Quote(cli.ShortVersion(before.GetVersion()))+u.quotedFlags)
		}
	}
	if len(values) > maxCommands {
		commands = append(commands, "and so on, for the paths of `syncagent log "+shell.Quote(c.shortID())+u.quotedAgent+"`")
	}
	if c.services != nil {
		commands = append(commands, "syncagent services edit"+u.quotedAgent)
	}
	if c.policy != nil {
		commands = append(commands, "syncagent acl edit"+u.quotedAgent)
	}
	return "to take back single parts by hand:\n  " + strings.Join(commands, "\n  ")
}

func (u *undo) clashError(clashes []clash) error {
	lines, ids := u.later.describe(clashes)
	hint := ""
	for _, id := range ids[:min(len(ids), maxCommands)] {
		hint += "\n  syncagent undo " + shell.Quote(id) + u.quotedFlags
	}
	if hint != "" {
		hint = "if the later changes are to go too, undo them first, and repeat this command:" + hint
	}
	return api.Errorf(api.CodePrecondition, "%s", cli.Listed("later changes have touched the same as "+u.change.shortID(), lines)).
		WithHint("%s", joinHints(hint, u.byHand()))
}

// comparePolicy returns the hash of the policy in force if that has lines to take back, and otherwise nil.
func (u *undo) comparePolicy() (inForce *[32]byte, clashes []clash) {
	p := u.change.policy
	if p == nil {
		return nil, nil
	}
	var texts []laterText
	now := p.after
	for _, t := range slices.Backward(p.log) {
		if t.InForce {
			now = t.Signed
		}
		if !t.Untrusted && t.Hash != p.after.Hash && t.Descends(p.after) {
			texts = append(texts, laterText{hex.EncodeToString(t.Hash[:]), t.File.Places()})
		}
	}
	before, after, has := p.before.File.Places(), p.after.File.Places(), now.File.Places()
	if !now.Descends(p.after) { // it has lost against a fork, so none of its lines is in force
		return nil, nil
	}
	clashes, open := u.later.compareTexts(before, after, has, texts)
	if onlyComments := now.Hash == p.after.Hash && maps.Equal(before, after); !open && !onlyComments {
		return nil, clashes
	}
	return &now.Hash, clashes
}

// planTexts runs the guards of apply for the policy and the services.
func (u *undo) planTexts(ctx context.Context, inForce *[32]byte) (err error) {
	o := u.options
	if inForce != nil {
		var next services.Outlines
		if u.services != nil {
			next = u.services.outlines()
		}
		u.policy, err = policyedit.NewUndoPlan(ctx, u.once, u.policyChange, *inForce, o.ApplyOptions, next)
	}
	if err == nil && u.services != nil {
		err = u.services.check(ctx, u)
	}
	switch code := api.CodeOf(err); {
	case code == api.CodeBadPolicy || code == api.CodeBadConfig:
		return api.Errorf(api.CodePrecondition, "later changes depend on %s: %w", u.change.shortID(), err).WithHint("%s", u.byHand())
	case err == nil && u.policy != nil && u.servicesDiffer() && len(u.services.missingRules()) > 0:
		return api.Errorf(api.CodePrecondition, "%s", cli.Listed("the earlier services need rules that the policy lacks", u.services.missingRules())).
			WithHint("add them with `syncagent acl edit%s`", u.quotedAgent)
	}
	return err
}

func (u *undo) print(ctx context.Context) error {
	out := &planPrinter{env: u.env}
	if u.policyDiffers() {
		out.policy("the earlier policy", u.policy)
	}
	if u.servicesDiffer() {
		u.services.print(out)
	}
	return u.values.print(ctx, out)
}

// checkAllowed makes sure of the flags, keys and rights that the steps need. A dry run needs no key and no right to write.
func (u *undo) checkAllowed(ctx context.Context) error {
	o := u.options
	if err := u.values.check(ctx, u.env); err != nil {
		return err
	}
	if err := u.checkPolicy(ctx); err != nil {
		return err
	}
	may := rights{env: u.env, next: u.policy.Next(u.env), write: o.write}
	u.recorder = newUndoRecorder(u)
	if o.DryRun {
		return nil
	}
	if u.policyDiffers() || u.servicesDiffer() {
		if _, err := signing.LoadAdmin(ctx, u.env, o.AdminKey); err != nil {
			e := cli.Classify(ctx, err)
			return api.Errorf(e.Code, "to undo services or a policy needs the admin key: %w", err).WithHint("%s", e.Hint)
		}
	}
	paths := u.values.paths()
	if u.servicesDiffer() && (u.policy != nil || u.env.IsRemote() || o.write.Key != "") {
		paths = append(paths, u.services.paths()...)
	}
	policyFirst := len(u.policy.Gains()) > 0
	if err := may.checkWrite(ctx, paths, policyFirst); err != nil {
		return err
	}
	return u.recorder.prepare(ctx, may)
}

func (u *undo) checkPolicy(ctx context.Context) error {
	if !u.policyDiffers() {
		return nil
	}
	if u.policy.Refusal != nil {
		return u.policy.Refusal
	}
	if err := u.policy.CheckUndo(ctx, u.once, u.policyChange, u.ownWrites()); err != nil {
		return err
	}
	var gains []string
	for _, d := range u.policy.Gains() {
		gains = append(gains, d.Text)
	}
	if len(gains) > 0 && !u.options.giveBack {
		return api.Errorf(api.CodePrecondition, "%s", cli.Listed("this would give back rights that "+u.change.shortID()+" has taken away", gains)).
			WithHint("if that is right, add --give-back")
	}
	return nil
}

// ownWrites returns the IDs of the writes of the change, and of its undo.
func (u *undo) ownWrites() (ids []record.ID) {
	writes := slices.Clone(u.change.GetWrites())
	if u.recorder != nil {
		writes = append(writes, u.recorder.written...)
	}
	for id, row := range u.later.by {
		if u.later.isUndo(id) {
			writes = append(writes, row.GetWrites()...)
		}
	}
	for _, write := range writes {
		ids = append(ids, writeOf(write).Write)
	}
	return ids
}

// quiet returns an environment that prints nothing.
func (u *undo) quiet() *cli.Env { return u.env.Aside(io.Discard) }

// withoutRepeats passes each message on once.
type withoutRepeats struct {
	to   io.Writer
	said map[string]bool
}

func (w withoutRepeats) Write(messages []byte) (int, error) {
	for line := range strings.Lines(string(messages)) {
		if !w.said[line] {
			w.said[line] = true
			_, _ = io.WriteString(w.to, line) // nobody could be told
		}
	}
	return len(messages), nil
}
