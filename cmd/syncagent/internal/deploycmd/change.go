package deploycmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

// This file reads one change for log and undo: what it has written, and what was there before. The earlier states come from the
// history and from signed texts.

// changes is the answer to a ChangesRequest.
type changes struct {
	changes []*apiv1.LoggedChange
	paths   []*apiv1.LoggedPath
	last    *apiv1.ChangesResponse
}

func askChanges(ctx context.Context, env *cli.Env, request *apiv1.ChangesRequest) (*changes, error) {
	all := &changes{}
	err := cli.Receive(ctx, env, env.Agent().Changes.Log, request, func(r *apiv1.ChangesResponse) error {
		if r.GetChange() != nil {
			all.changes = append(all.changes, r.GetChange())
		}
		all.paths, all.last = append(all.paths, r.GetPaths()...), r
		return nil
	})
	if all.last == nil && lacksService(err) {
		return nil, api.Errorf(api.CodeOldVersion, "this agent is too old to list changes").
			WithHint("run the command on an upgraded host; here, `syncagent history` and `syncagent restore` work")
	}
	return all, err
}

// lacksService reports whether an agent does not know the service of a call. It then answers in plain HTTP, with 404 or 405. Connect has
// no code for the latter.
func lacksService(err error) bool {
	answer, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return false
	}
	plain := answer.Code() == connect.CodeUnknown && !connect.IsWireError(answer) && api.CodeOf(err) == api.CodeInternal
	return plain || answer.Code() == connect.CodeUnimplemented
}

// change is a row of log, with its parts.
type change struct {
	*apiv1.LoggedChange
	values   []*apiv1.LoggedPath
	services *servicesChange // nil: it has published no services file
	policy   *policyChange   // nil: it has signed no policy
}

func (c *change) shortID() string { return api.ChangeID(c.GetId()) }

// servicesChange is the step from one services file to the next.
type servicesChange struct {
	before, after []byte // their texts
	gone          bool   // the text before has left the history
	copies        []*apiv1.LoggedPath
}

// isCopy reports whether a path is where a group reads the services file.
func isCopy(p *apiv1.LoggedPath) bool {
	return record.Covers(api.ServicesPrefix, p.GetAfter().GetPath())
}

// policyChange is the step from the policy before a change to its last one.
type policyChange struct {
	before, after *acl.Signed // each is nil if the agent no longer has it, or if the change made the first policy
	log           []policy.LoggedText
}

func readChange(ctx context.Context, env *cli.Env, id string, results bool) (*change, error) {
	quotedAgent := writer.SessionOf(env, nil).Flags.Agent
	if !api.IsChangeID(strings.ToLower(id)) {
		return nil, cli.Usagef("%.80q is not the ID of a change", id).
			WithHint("`syncagent log%s` lists the IDs, which have %d hex digits or more; a prefix begins with /", quotedAgent, api.ShortID)
	}
	answer, err := askChanges(ctx, env, &apiv1.ChangesRequest{Id: strings.ToLower(id), Results: results})
	if api.CodeOf(err) == api.CodeNotFound {
		e := api.ErrorOf(err)
		return nil, e.WithHint("`syncagent log%s` lists the changes; %s", quotedAgent, e.Hint)
	}
	if err != nil {
		return nil, err
	}
	if len(answer.changes) != 1 {
		return nil, api.Errorf(api.CodeInternal, "the agent has answered with %d changes", len(answer.changes))
	}
	c := &change{LoggedChange: answer.changes[0], values: answer.paths}
	if err := c.readServices(ctx, env); err != nil {
		return nil, err
	}
	return c, c.readPolicy(ctx, env)
}

// download returns the value of a version that is not large.
func download(ctx context.Context, env *cli.Env, e *apiv1.Entry) (value []byte, err error) {
	err = env.Download(ctx, e.GetPath(), e.GetVersion(), func(_ *apiv1.Entry, content io.Reader) (err error) {
		value, err = io.ReadAll(content)
		return err
	})
	return value, err
}

func (c *change) readPolicy(ctx context.Context, env *cli.Env) error {
	hashes := c.GetPolicies()
	if len(hashes) == 0 {
		return nil
	}
	answer, err := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{})
	if api.CodeOf(err) == api.CodeDenied {
		c.Denied = true
		return nil
	}
	if err != nil {
		return err
	}
	p := &policyChange{}
	p.log, err = policy.ParseLog(answer)
	p.after = p.find(hashes[len(hashes)-1])
	if first := p.find(hashes[0]); first != nil && first.File.HasParent() {
		p.before = p.find(hex.EncodeToString(first.File.Lineage().Parent[:]))
	}
	c.policy = p
	return err
}

func (p *policyChange) find(hash string) *acl.Signed {
	for _, t := range p.log {
		if hex.EncodeToString(t.Hash[:]) == hash {
			return t.Signed
		}
	}
	return nil
}

// showChange is `log ID`.
func showChange(ctx context.Context, env *cli.Env, id string) error {
	c, err := readChange(ctx, env, id, true)
	if err != nil {
		return err
	}
	printChanges(env, []*apiv1.LoggedChange{c.LoggedChange})
	out := &planPrinter{env: env}
	switch p := c.policy; {
	case p == nil:
	case p.after == nil || (p.before == nil && p.after.Serial > 1):
		out.remark(partPolicy, "gone", "this agent no longer has both policies")
	default:
		differences, err := policyedit.Between(ctx, env, p.before, p.after)
		if err != nil {
			return err
		}
		out.differences(differences)
	}
	switch s := c.services; {
	case s == nil:
	case s.gone:
		out.remark(partServices, "gone", "the history no longer has the earlier file")
	default:
		s.print(out)
	}
	for _, p := range c.values {
		if err := out.versions(ctx, p, p.GetBefore(), p.GetAfter()); err != nil {
			return err
		}
	}
	if c.GetDenied() {
		env.Warn("a part of this change is left out, because this caller or its agent may not read it")
	}
	if c.GetIncomplete() {
		env.Warn("a part of this change is left out, because its history has ended, or it has not arrived")
	}
	if len(out.parts) == 0 {
		env.Note("it has left all content as it was")
	}
	return nil
}

// versions prints the difference between two versions of a path. A value that has become private since counts as private.
func (p *planPrinter) versions(ctx context.Context, of *apiv1.LoggedPath, before, after *apiv1.Entry) error {
	at := of.GetAfter().GetPath()
	gone := ""
	switch {
	case before.GetDropped() || after.GetDropped():
		gone = "the history no longer has both values"
	case after == of.GetAfter() && after.GetDeleted() && after.GetExpires() != nil:
		gone = "the value has expired"
	}
	if gone != "" {
		p.print(partValues, map[string]string{"part": partValues, "path": at, "change": "changed", "hidden": "gone"}, "changed "+at+": "+gone)
		return nil
	}
	secret := slices.ContainsFunc(of.GetLater(), func(e *apiv1.Entry) bool { return filemode.Private(e.GetMode()) })
	return valuediff.OfVersions(ctx, p.env, valuediff.Pair{Path: at, Before: before, After: after, SameContent: of.GetSameContent(), Secret: secret}, p.value)
}

// readEntry returns the newest version of a path with its value, or nil if it has none.
func readEntry(ctx context.Context, env *cli.Env, at string) (*apiv1.Entry, error) {
	if err := env.CheckArrived(ctx, at, at); err != nil {
		return nil, err
	}
	answer, err := cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: at})
	if api.CodeOf(err) == api.CodeNotFound {
		return nil, nil
	}
	return answer.GetEntry(), err
}

func authorOf(e *apiv1.Entry) string { return cmp.Or(e.GetAlias(), e.GetAuthor()) }

// writeOf returns a version without its index. It is zero for an empty text.
func writeOf(version string) record.Version {
	v, _, _ := record.ParseVersion(version)
	v.Index = 0
	return v
}

// newest returns the version that a path shows.
func newest(p *apiv1.LoggedPath) *apiv1.Entry {
	return slices.MaxFunc(append([]*apiv1.Entry{p.GetAfter()}, p.GetLater()...), func(a, b *apiv1.Entry) int { return cmp.Compare(a.GetVersion(), b.GetVersion()) })
}
