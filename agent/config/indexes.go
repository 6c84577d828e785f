package config

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// IndexConfig is an index of the entries below a prefix: by a field of values that are JSON, or by a segment of paths.
type IndexConfig struct {
	Name    string `yaml:"name"`
	Prefix  string `yaml:"prefix"`
	JSON    string `yaml:"json"`    // field.field
	Segment int    `yaml:"segment"` // from 1 on
}

const maxIndexes = 64

func (c *Config) checkIndexes(k *check) {
	if len(c.Indexes) > maxIndexes {
		k.add("indexes", "%d indexes, the limit is %d", len(c.Indexes), maxIndexes)
	}
	names := map[string]string{}
	for i, x := range c.Indexes {
		key := fmt.Sprintf("indexes[%d]", i)
		if !isName(x.Name) {
			k.add(key+".name", wantName, x.Name)
		}
		k.name(names, key, x.Name)
		k.prefix(key+".prefix", x.Prefix)
		k.missing(key+".prefix", usertext.CheckPath(x.Prefix))
		switch {
		case (x.JSON == "") == (x.Segment == 0):
			k.add(key, "want either json or segment")
		case x.JSON != "" && slices.Contains(strings.Split(x.JSON, "."), ""):
			k.add(key+".json", "want names joined by dots such as meta.owner, not %q", x.JSON)
		case x.JSON == "":
			k.between(key+".segment", x.Segment, 1, record.MaxSegments)
		}
	}
}
