package config

import (
	"fmt"
	"path/filepath"
	"strings"

	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

func (c *Config) checkTemplates(k *check, names map[string]string) {
	files := map[string]string{}
	for i := range c.Templates {
		if k.stopped() {
			return
		}
		t, key := &c.Templates[i], fmt.Sprintf("templates[%d]", i)
		k.entry(t, key)
		if t.Destination != "" {
			if why := c.Taken(t.Destination); why != "" {
				k.add(key+".destination", "%s %s", t.Destination, why)
			}
			if other := files[filepath.Clean(t.Destination)]; other != "" {
				k.add(key+".destination", "%s is also that of %s", t.Destination, other)
			}
			files[filepath.Clean(t.Destination)] = key
		}
		k.name(names, key, t.Title())
	}
}

// Taken returns why no template may write a file; empty: one may.
func (c *Config) Taken(file string) string {
	if c.DataDir != "" && below(file, c.DataDir) {
		return "lies in data_dir"
	}
	if c.File != "" && filepath.Dir(file) == filepath.Dir(c.File) {
		return "lies beside the configuration and the identity"
	}
	if below(file, ServicesDir) {
		return "lies among the settings of services, so that the store could say what is run here"
	}
	for i := range c.Mirrors {
		if dir := c.Mirrors[i].TriggersDir; dir != "" && below(file, dir) {
			return fmt.Sprintf("lies in mirrors[%d].triggers_dir, so that the store could say what is run here", i)
		}
	}
	for i := range c.Templates {
		if t := &c.Templates[i]; !t.FromStore && filepath.Clean(t.Source) == filepath.Clean(file) {
			return fmt.Sprintf("is the source of templates[%d]", i)
		}
	}
	return ""
}

// RenderedBelow returns patterns for the files in a directory that templates write. A mirror of the directory leaves them out.
func (c *Config) RenderedBelow(dir string) (patterns []string) {
	for i := range c.Templates {
		behind, _ := FileOf(&c.Templates[i])
		for _, file := range []string{c.Templates[i].Destination, behind} {
			if below(file, dir) {
				relative := strings.TrimPrefix(filepath.Clean(file), filepath.Clean(dir))
				patterns = append(patterns, mirror.Escape(relative))
			}
		}
	}
	return patterns
}

// FileOf returns the file that a template writes: its destination, or what lies behind that if it is a link.
func FileOf(t *TemplateConfig) (string, error) {
	file, err := template.Behind(t.Destination)
	if err != nil {
		file = filepath.Clean(t.Destination)
	}
	return file, err
}
