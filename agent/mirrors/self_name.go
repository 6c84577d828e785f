package mirrors

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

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
func (s *Set) selfOf(g *group) Self {
	return Self{StateDir: s.stateDir, Name: sync.OnceValues(func() (string, error) {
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
	return former != "" && slices.ContainsFunc(s.outlines(), func(one outline) bool {
		return one.service && slices.ContainsFunc(one.shown(), willCover)
	})
}
