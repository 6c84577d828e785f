package mirrorset

import (
	"syncagent/agent/api"
	"syncagent/internal/text/lazyregexp"
)

// serviceName matches the names that services can have. They are no paths, so metrics and the status page show them to everybody.
var serviceName = lazyregexp.New(`^[\w.:-]{1,100}$`)

// refreshNames is rename for a caller that does not hold mu. A reload or the end of a service may have changed who claims a name.
func (s *services) refreshNames() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rename()
}

// rename gives each service the first of its names that nothing else on this host claims. Alarms, metrics and commands tell mirrors
// apart by name alone. The caller holds mu.
func (s *services) rename() {
	claims := map[string]int{}
	for _, name := range s.taken() {
		claims[name]++
	}
	for _, one := range s.list {
		for _, name := range one.names() {
			claims[name]++
		}
	}
	for _, one := range s.list {
		chosen := one.Dir
		for _, name := range one.names() {
			if claims[name] == 1 {
				chosen = name
				break
			}
		}
		one.shownAs = chosen
	}
}

// names returns the name of a service and that of its unit, if it has them.
func (one *service) names() []string {
	switch {
	case one.Prefix == api.ServicesPrefix && one.Name == "":
		return []string{api.FollowerUnit}
	case one.Prefix == api.ServicesPrefix && one.Name == api.FollowerName:
		return []string{one.Name, api.FollowerUnit}
	case one.Name == "":
		return nil
	case one.Mode == api.ModeTemplate:
		return []string{one.Name, "syncagent-render@" + one.Name}
	}
	return []string{one.Name, "syncagent-mirror@" + one.Name}
}
