package servicesedit

import (
	"syncagent/agent/services"
	"syncagent/sync/spec"
)

// roles has the services that a file gives to hosts. It works them out once for each role.
type roles struct {
	file *services.File
	seen map[string]*role
}

// role is shared by the hosts that get the same services from a file. Nobody changes it.
type role struct {
	services      []services.Definition
	registrations []spec.Registration
}

func rolesOf(file *services.File) roles { return roles{file, map[string]*role{}} }

// of returns the role of a host. It has no services if they collide: the host then runs none of them.
func (r roles) of(h services.Host) *role {
	name := r.file.Role(h)
	if r.seen[name] == nil {
		all, _ := r.file.For(h.Alias, h.Groups)
		r.seen[name] = &role{all, r.file.RegistrationsOf(h.Groups...)}
	}
	return r.seen[name]
}

// signedRoles is roles for published files, which it parses once.
type signedRoles map[*services.Signed]roles

// of returns the role of a host by a file, which may be nil.
func (s signedRoles) of(signed *services.Signed, h services.Host) *role {
	if _, parsed := s[signed]; !parsed {
		file, _ := signed.File() // after an error the hosts run none of them
		s[signed] = rolesOf(&file)
	}
	return s[signed].of(h)
}
