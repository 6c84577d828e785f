package config

import (
	"fmt"

	"syncagent/agent/api"
	"syncagent/sync/spec"
)

func (c *Config) checkRegistrations(k *check) {
	if len(c.Registrations) > spec.MaxRegistrations {
		k.add("registrations", "%d entries, the limit is %d", len(c.Registrations), spec.MaxRegistrations)
	}
	names, paths := map[string]string{}, map[string]string{}
	for i := range c.Registrations {
		if k.stopped() {
			return
		}
		r, key := &c.Registrations[i], fmt.Sprintf("registrations[%d]", i)
		k.entry(r, key)
		for _, f := range r.UnknownPlaceholders() {
			k.warnings = append(k.warnings, Fault{Key: key + "." + f.Key, Message: f.Message})
		}
		if other := paths[r.Path]; other != "" && r.Path != "" {
			k.add(key+".path", "%s is also that of %s", r.Path, other)
			continue
		}
		paths[r.Path] = key
		k.name(names, key, r.Title())
	}
}

// CheckPlaceholders refuses an unknown placeholder in a registration, unless that is among those in force.
func (c *Config) CheckPlaceholders(inForce []RegistrationConfig) error {
	if err := spec.CheckPlaceholders(c.Registrations, inForce); err != nil {
		return api.Errorf(api.CodeBadConfig, "%s: %w", c.File, err)
	}
	return nil
}
