package mirrorset

import (
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// renameTime is how long after a change of this host's name its services are expected to follow.
const renameTime = 30 * time.Second

// hostName is the name of this host in the policy. It is safe for concurrent use.
type hostName struct {
	mu              sync.Mutex
	present, former string
	changed         time.Time
}

// see takes what the policy calls this host, and returns the name. A host that the policy drops keeps its last one. Former is the
// name before, for renameTime.
func (n *hostName) see(alias string) (present, former string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if selfpath.IsName(alias) && alias != n.present {
		n.former = n.present
		n.present = alias
		n.changed = time.Now()
	}
	if time.Since(n.changed) > renameTime {
		n.former = ""
	}
	return n.present, n.former
}

func (s *Set) names() (present, former string) {
	return s.name.see(s.o.Store.Policy().Alias(s.o.Store.Self()))
}

// selfOf returns the Self that a group is made with. It notes the name in the group.
func (s *Set) selfOf(g *group) mirrors.Self {
	return mirrors.Self{StateDir: s.stateDir, Name: sync.OnceValues(func() (string, error) {
		g.hasSelf = true
		g.name, _ = s.names()
		if g.name == "" {
			return "", errors.New("the policy has no name for this host")
		}
		return g.name, nil
	})}
}

// needsOtherName reports whether the group has to be made again for a host with this name.
func (g *group) needsOtherName(name string) bool { return g.hasSelf && g.name != name }

// followName replaces the mirrors with {self} when this host has got a name, or another one.
func (s *Set) followName() {
	s.changing.Lock()
	defer s.changing.Unlock()
	name, _ := s.names()
	s.services.noteName(name)
	last := s.last()
	if !last.needsOtherName(name) {
		return
	}
	next, err := s.build(s.config)
	if err != nil {
		s.o.Log.Error("mirrors with {self} cannot follow the name of this host", "name", name, "error", err)
		return
	}
	next.keepUnchanged(last)
	s.schedule(s.config, next)
}

// awaitsName reports whether a mirror may be about to take a path, because this host has just got its name. Otherwise --wait would
// take it for a host without such a mirror.
func (s *Set) awaitsName(path string) bool {
	present, former := s.names()
	if s.current().needsOtherName(present) {
		return true
	}
	willCover := func(prefix string) bool {
		return !record.Covers(prefix, path) && record.Covers(strings.ReplaceAll(prefix, former, present), path)
	}
	return former != "" && slices.ContainsFunc(s.outlines(), func(one state.Outline) bool {
		return one.Service && slices.ContainsFunc(one.Shown(), willCover)
	})
}

// namesOfHost returns the names in the configuration and in the operating system, each also without its domain.
func namesOfHost(c *config.Config) (names []string) {
	hostname, _ := os.Hostname() // then no command has it either
	for _, name := range []string{c.AgentName(), hostname} {
		short, _, _ := strings.Cut(name, ".")
		names = append(names, name, short)
	}
	return slices.Compact(names)
}

// hostNames returns all names of this host. Some may be empty.
func (s *Set) hostNames() []string {
	alias, _ := s.names()
	return slices.Concat([]string{alias}, s.otherNames)
}

// withSelf returns a configuration for this host, and the prefix of each of its mirrors as it is written. Titles stay as they are. What
// needs a name that the host lacks is left out: such a host has no values either, and an alarm says why.
func withSelf(s mirrors.Self, written *config.Config) (c *config.Config, patterns []string) {
	c = new(*written)
	c.Mirrors, c.Templates = nil, nil
	for _, m := range written.Mirrors {
		pattern := m.Prefix
		m.Name = m.Title()
		target := m.Target()
		if s.Mirror(&m.Prefix, &target) == nil {
			m.SetTarget(target)
			c.Mirrors = append(c.Mirrors, m)
			patterns = append(patterns, path.Clean(pattern))
		}
	}
	for _, t := range written.Templates {
		t.Name = t.Title()
		if s.Template(&t) == nil {
			c.Templates = append(c.Templates, t)
		}
	}
	return c, patterns
}
