package config

import (
	"fmt"

	"syncagent/sync/spec"
)

func (c *Config) checkRegistrations(k *check) {
	if len(c.Registrations) > spec.MaxRegistrations {
		k.add("registrations", "%d entries, the limit is %d", len(c.Registrations), spec.MaxRegistrations)
	}
	names, paths := map[string]string{}, map[string]string{}
	for i := range c.Registrations {
		r, key := &c.Registrations[i], fmt.Sprintf("registrations[%d]", i)
		k.entry(r, key)
		if other := paths[r.Path]; other != "" && r.Path != "" {
			k.add(key+".path", "%s is also that of %s", r.Path, other)
			continue
		}
		paths[r.Path] = key
		k.name(names, key, r.Title())
	}
}
