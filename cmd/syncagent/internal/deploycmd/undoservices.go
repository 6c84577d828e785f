//go:build linux && !client

package deploycmd

import (
	"context"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/record"
)

// This file has all that log and undo do with a services file. Its parser and its guards need the packages of the agent.

// readServices takes the copies of a newly signed file out of the values. Any other write of those paths stays a value.
func (c *change) readServices(ctx context.Context, env *cli.Env) error {
	if !c.GetServices() {
		return nil
	}
	read, err := signedReader(ctx, env)
	if err != nil {
		return err
	}
	s := &servicesChange{before: []byte(servicesedit.NoServices)}
	var before, after *services.Signed
	for _, p := range c.values {
		if !isCopy(p) {
			continue
		}
		s.copies = append(s.copies, p)
		was, err := read(p.GetBefore())
		if err != nil {
			return err
		}
		switch {
		case was == nil && (p.GetBefore().GetDropped() || p.GetBefore().GetVersion() != ""):
			s.gone = true
		case was != nil && (before == nil || was.Serial > before.Serial):
			before = was
		}
		if after == nil {
			after, err = read(p.GetAfter())
		}
		if err != nil {
			return err
		}
	}
	if after == nil || (before != nil && before.Serial >= after.Serial) {
		return nil
	}
	if before != nil {
		s.before, s.gone = before.Text, false
	}
	s.after = after.Text
	c.services, c.values = s, slices.DeleteFunc(c.values, isCopy)
	return nil
}

// signedReader returns a function that reads the services file in a version. That gives nil unless an admin has signed it.
func signedReader(ctx context.Context, env *cli.Env) (func(*apiv1.Entry) (*services.Signed, error), error) {
	verify, err := servicesedit.Verifier(ctx, env)
	return func(e *apiv1.Entry) (*services.Signed, error) {
		if e.GetDeleted() || e.GetDropped() || e.GetLarge() {
			return nil, nil
		}
		value, err := download(ctx, env, e)
		return verify(value), err
	}, err
}

func (s *servicesChange) print(out *planPrinter) {
	out.changes(servicesedit.Between(s.before, s.after))
}

// items lists the settings that change, for deployrecord.Item.
func (s *servicesChange) items() (items []string) {
	for _, e := range servicesedit.Between(s.before, s.after) {
		items = append(items, itemsOf(e)...)
	}
	return items
}

// earlierServices returns the published file without the change, or nil if the change has none.
func (u *undo) earlierServices(ctx context.Context) (_ servicesUndo, clashes []clash, _ error) {
	s := u.change.services
	if s == nil {
		return nil, nil, nil
	}
	now, err := servicesedit.Newest(ctx, u.env)
	if err != nil {
		return nil, nil, err
	}
	if now == nil {
		return nil, nil, api.Errorf(api.CodePrecondition, "no present admin has signed a services file").WithHint("`syncagent services show` says more")
	}
	read, err := signedReader(ctx, u.env)
	if err != nil {
		return nil, nil, err
	}
	var versions []*apiv1.Entry
	for _, p := range s.copies {
		versions = append(versions, p.GetLater()...)
	}
	var texts []laterText
	for _, e := range oldestFirst(versions) {
		file, err := read(e)
		if err != nil {
			return nil, nil, err
		}
		if file != nil {
			texts = append(texts, laterText{idOf(e.GetVersion()), servicesedit.Places(file.Text)})
		}
	}
	clashes, _ = u.later.compareTexts(servicesedit.Places(s.before), servicesedit.Places(s.after), servicesedit.Places(now.Text), texts)
	if len(clashes) > 0 {
		return nil, clashes, nil
	}
	text, err := servicesedit.TakeBack(now, s.before, s.after, u.change.GetDeploy() != "")
	return &undoServices{text: text}, nil, err
}

// undoServices implements servicesUndo.
type undoServices struct {
	text *servicesedit.Undoing
	plan *servicesedit.Plan
}

func (s *undoServices) outlines() services.Outlines {
	outlines, _ := services.OutlinesOf(s.text.Text) // TakeBack has parsed it
	return outlines
}

func (s *undoServices) check(ctx context.Context, u *undo) (err error) {
	run := servicesedit.Run{Policy: u.policy, Supplied: u.values.paths(), Undo: s.text}
	run.AgentRule = u.policy == nil && !u.env.IsRemote() && u.options.write.Key == ""
	s.plan, err = servicesedit.NewPlan(ctx, u.once, "the services file without that change", run)
	return err
}

func (s *undoServices) differs() bool          { return s.plan.Differs }
func (s *undoServices) missingRules() []string { return s.plan.Rules }
func (s *undoServices) paths() []string        { return s.plan.Paths }
func (s *undoServices) print(out *planPrinter) { out.changes(s.plan.FromPublished()) }

// split returns the write before the services, and the changes that have to wait for them, as in apply.
func (s *undoServices) split(ctx context.Context, env *cli.Env, steps []*apiv1.LoggedPath) (first, last []*apiv1.LoggedPath) {
	var deletes, puts []string
	for _, p := range steps {
		if e := target(p); e.GetDeleted() {
			deletes = append(deletes, e.GetPath())
		} else {
			puts = append(puts, e.GetPath())
		}
	}
	makesRoom := func(at string) bool {
		return slices.ContainsFunc(puts, func(put string) bool { return record.Overlap(at, put) })
	}
	needed, occupied := s.plan.Needed(ctx, env, slices.DeleteFunc(deletes, makesRoom)), s.plan.Occupied()
	for _, p := range steps {
		if e := target(p); needed[e.GetPath()] || (!e.GetDeleted() && occupied(e.GetPath())) {
			last = append(last, p)
		} else {
			first = append(first, p)
		}
	}
	return first, last
}

// publish publishes the file once the hosts have the values that its trial needs. If more follows, it waits until they run it.
func (s *undoServices) publish(ctx context.Context, u *undo, moreFollows bool) error {
	u.letHostsTakeValues(ctx)
	if err := s.plan.Publish(ctx, u.once, u.options.write, u.options.AdminKey, true); err != nil {
		return err
	}
	version, paths := s.plan.Sent()
	u.recorder.published(ctx, version, paths)
	if !moreFollows {
		return nil
	}
	return s.plan.AwaitConnected(ctx, u.env)
}

func (s *undoServices) await(ctx context.Context, env *cli.Env, write writer.Options) error {
	return s.plan.Await(ctx, env, write, false)
}
