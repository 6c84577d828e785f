package mirrorset

import (
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/source"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

// group are the mirrors and templates of one configuration.
type group struct {
	list    []*local
	hasSelf bool   // they depend on the name of this host
	name    string // with hasSelf, the one that they were made for; empty: it had none
}

// recipe is all that a mirror of the configuration is made of, beside settings that need a restart of the agent.
type recipe struct {
	mirror   *config.MirrorConfig
	template *config.TemplateConfig
	target   string
	kind     mirrors.Kind // never Open: that ends without a new mirror if the prefix is a directory
	exclude  []string
	triggers []trigger.Spec
	lacks    string
}

func (one *local) recipe() recipe {
	r := one.madeOf
	r.target, r.lacks = one.Target(), one.lacks()
	return r
}

// keepUnchanged replaces each mirror by the one of an earlier group that is made of the same, so that this one runs on.
func (g *group) keepUnchanged(earlier *group) {
	byTitle := make(map[string]*local, len(earlier.list))
	for _, one := range earlier.list {
		byTitle[one.title] = one
	}
	for i, one := range g.list {
		if old := byTitle[one.title]; old != nil && !old.IsValue() && reflect.DeepEqual(old.recipe(), one.recipe()) {
			g.list[i] = old
			delete(byTitle, one.title)
		}
	}
}

// build makes the mirrors of a configuration, and touches nothing. If this host lacks something that one of them needs, only that one
// stays closed. An invalid trigger file holds up neither the other triggers nor the files. Nor does a triggers_dir that hangs.
func (s *Set) build(written *config.Config) (*group, error) {
	g := &group{}
	self := s.selfOf(g)
	c, patterns := withSelf(self, written)
	files, hung := survey(&s.disk, c)
	answering := *c
	answering.Templates = slices.DeleteFunc(slices.Clone(c.Templates), func(t config.TemplateConfig) bool { return hung[t.Destination] })
	roots, taken := []string{}, c.OwnFiles()
	for dir := range files {
		if !hung[dir] {
			taken = append(taken, dir)
		}
	}
	var configured []trigger.Spec
	for i := range c.Triggers {
		one, err := mirrors.TriggerSpec(&c.Triggers[i])
		if err != nil {
			return nil, badConfig("triggers", i, err)
		}
		configured = append(configured, one)
	}
	var ofRoots []*local
	for i := range c.Mirrors {
		mc := &c.Mirrors[i]
		setup := s.setup(c, "mirror", mc.Title())
		hangs := hangsBelow(mc.Target(), hung) // it would not know which files a template there renders
		var misnamed error
		if !hangs {
			setup.Kind, misnamed = s.kindOf(mc)
		}
		if setup.Kind.File == "" && mc.Dir != "" {
			setup.Exclude = answering.RenderedBelow(mc.Dir)
		}
		setup.OnValue = s.gotValue.Notify
		setup.Pattern = patterns[i]
		triggers, unnamed := self.Triggers(mc, slices.Concat(overlapping(mc.Prefix, configured), files[mc.TriggersDir].specs))
		if unnamed != nil { // a trigger would miss the first files
			continue
		}
		setup.Triggers = triggers
		if err := files[mc.TriggersDir].err; err != nil {
			setup.Unread = err.Error()
		}
		one, err := s.newMirror(mc, setup)
		if err != nil {
			return nil, badConfig("mirrors", i, err)
		}
		one.madeOf = recipe{mirror: mc, kind: mirrors.Kind{File: setup.Kind.File, Whole: setup.Kind.Whole}, exclude: setup.Exclude, triggers: setup.Triggers}
		one.hung = hangs
		switch file := setup.Kind.File; {
		case hangs:
		case misnamed != nil:
			one.closed = api.ErrorOf(misnamed).Message
		case file != "" && c.Taken(file) != "":
			one.closed = file + " " + c.Taken(file)
		case setup.Kind.Shares(): // it may lie in another mirror
			if err := mirror.CheckDirs([]string{file}, taken); err != nil {
				one.closed = err.Error()
			}
		default:
			roots, ofRoots = append(roots, one.Target()), append(ofRoots, one)
		}
		key := mc.Dir // as it is written: the memory of the waves has that
		if setup.Kind.File != "" {
			key = one.Target()
		}
		one.gate = s.waves.NewGate(key, one.Waves())
		g.list = append(g.list, one)
	}
	// The configuration refuses paths that overlap, so a symbolic link must lead there.
	for i, err := range mirror.CheckEachDir(roots, taken) {
		if err != nil {
			ofRoots[i].closed = err.Error()
		}
	}
	for i := range c.Templates {
		tc := &c.Templates[i]
		one, err := s.newTemplate(tc, c, s.setup(c, "template", tc.Title()), hung[tc.Destination])
		if err != nil {
			return nil, badConfig("templates", i, err)
		}
		one.madeOf = recipe{template: tc}
		one.gate = s.waves.NewGate(tc.Destination, one.Waves())
		g.list = append(g.list, one)
	}
	for _, one := range g.list {
		one.Disable(one.closed, one.hung)
	}
	return g, nil
}

// kindOf is mirrors.KindOf for a mirror of the agent. An error of the store does not count: the mirror meets it again.
func (s *Set) kindOf(mc *config.MirrorConfig) (mirrors.Kind, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// Without include, mirrors.KindOf may list the prefix. That would wait for the first sync, and hold up a start or a reload.
	if len(mc.Include) == 0 && s.o.Store.Unsynced() {
		cancel()
	}
	kind, err := mirrors.KindOf(ctx, mc, s.stateDir, source.InAgent(s.o.Store.Steady()), false)
	if api.CodeOf(err) != "usage" {
		err = nil
	}
	return kind, err
}

func badConfig(list string, i int, err error) error {
	return &api.Error{Code: api.CodeBadConfig, Message: fmt.Sprintf("%s[%d]: %v", list, i, err), Err: err}
}

func (s *Set) setup(c *config.Config, kind, title string) mirrors.Setup {
	return mirrors.Setup{StateDir: filepath.Join(c.DataDir, "mirrors"), Host: c.AgentName(), Round: s.round, Log: s.o.Log.With(kind, title), Poll: s.o.Poll}
}

func (s *Set) agent(rollouts func() []string) mirrors.Agent {
	return mirrors.Agent{Prepare: s.prepare, HostNames: s.hostNames, Rollouts: rollouts, Disk: &s.disk}
}

func (s *Set) newMirror(mc *config.MirrorConfig, setup mirrors.Setup) (*local, error) {
	closed := spec.Closed(mc)
	if closed != "" { // it does not run, but has a status
		open := *mc
		open.Owner, open.Group, open.FileMode, open.Include, open.Exclude, open.AlwaysOpen = "", "", 0, nil, nil, nil
		mc = &open
	}
	store := s.o.Store.Steady()
	if state.TakesRollouts(mc.Mode) {
		store = store.Files()
	}
	one, err := mirrors.New(mc, source.InAgent(store), setup)
	if err != nil {
		return nil, err
	}
	inAgent := mirrors.NewLocal(one, s.agent(store.Listed))
	return &local{Local: inAgent, title: mc.Title(), closed: closed, triggerErr: setup.Unread}, nil
}

func (s *Set) newTemplate(tc *config.TemplateConfig, c *config.Config, setup mirrors.Setup, hung bool) (*local, error) {
	var err error
	closed, file := "", filepath.Clean(tc.Destination)
	if !hung {
		file, err = config.FileOf(tc)
	}
	if why := c.Taken(file); why != "" && err == nil {
		err = fmt.Errorf("%s %s", file, why)
	}
	if err != nil {
		closed = "destination: " + err.Error()
	}
	if why := spec.Closed(tc); why != "" {
		open := *tc
		open.Owner, open.Group, open.FileMode = "", "", 0
		tc, closed = &open, why
	}
	store := source.WithRights(source.InAgent(s.o.Store.Files()), s.o.Store.MayRead)
	store = source.WithName(store, func() string { return s.o.Store.Policy().Alias(s.o.Store.Self()) })
	one, err := mirrors.NewTemplate(tc, file, store, setup)
	if err != nil {
		return nil, err
	}
	return &local{Local: mirrors.NewLocal(one, s.agent(nil)), title: tc.Title(), closed: closed, hung: hung}, nil
}

// overlapping returns the triggers for paths below a prefix, or above it.
func overlapping(prefix string, specs []trigger.Spec) (some []trigger.Spec) {
	prefix, err := record.CleanPrefix(prefix)
	for _, s := range specs {
		if err == nil && selfpath.Overlap(prefix, s.Path) {
			some = append(some, s)
		}
	}
	return some
}

// missing returns what keeps mirrors closed or triggers from running; empty: nothing.
func (g *group) missing() string {
	var all strings.Builder
	for _, one := range g.list {
		all.WriteString(one.lacks())
	}
	return all.String()
}

// lacks returns what keeps the mirror closed or its triggers from running; empty: nothing.
func (one *local) lacks() string {
	if one.hung {
		return one.closed + one.triggerErr + one.title + " hangs"
	}
	return one.closed + one.triggerErr
}

// newlyClosed returns an error if a mirror is closed for a reason that none had before.
func (g *group) newlyClosed(before *group) error {
	for i, one := range g.list {
		if one.closed == "" || slices.ContainsFunc(before.list, func(b *local) bool { return b.closed == one.closed }) {
			continue
		}
		key := fmt.Sprintf("mirrors[%d]", i)
		if one.madeOf.template != nil {
			key = "template " + one.title
		}
		return &api.Error{Code: api.CodeBadConfig, Message: key + ": " + one.closed, Hint: "correct it, then: syncagent reload"}
	}
	return nil
}
