package config

import (
	"cmp"
	"fmt"
	"path"
	"path/filepath"
	"reflect"
	"strings"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// TemplateConfig is one file that is rendered from values. The comments name the defaults of empty fields.
type TemplateConfig struct {
	// for logs and status; default: the destination
	Name string `yaml:"name" example:"haproxy"`
	// the template file on this host
	Source string `yaml:"source" required:"true" path:"true" example:"/etc/syncagent/templates/haproxy.cfg"`
	// source is a path in the store; such a template cannot read local files or the environment
	FromStore   bool   `yaml:"from_store" example:"true" flag:"TEMPLATE is the path of a value"`
	Destination string `yaml:"destination" required:"true" path:"true" example:"/etc/haproxy/haproxy.cfg"`
	// keys are looked up below it; default: all of the store
	Prefix string `yaml:"prefix" example:"/config" flag:"look up keys below this <PATH>"`
	// the template finds values only at and below these keys, as in confd; default: everywhere below prefix
	Keys []string `yaml:"keys" is:"key" example:"[/web, /db/host]" flag:"find values only at and below <KEY>, as the keys of confd do; may be repeated"`
	// the set of template functions: consul-template (default) or confd
	Functions string `yaml:"functions" oneof:"consul-template confd" example:"confd" flag:"<SET> of functions that the template uses: consul-template or confd"`
	// default: {{
	LeftDelim  string `yaml:"left_delimiter" example:"'<<'" flag:"<TEXT> that begins an action of the template"`
	RightDelim string `yaml:"right_delimiter" example:"'>>'" flag:"<TEXT> that ends an action"`
	// default: unchanged, or 0644 for a new file; private if a value is. A public mode is an error with a private value
	FileMode FileMode `yaml:"file_mode" example:"'0640'" flag:"<MODE> of FILE (default: unchanged, or 0644 for a new one; private if a value is)"`
	// which lists keep a renewed value after its expiry, during a network partition or without the agent: none with true,
	// all with false; default: those of safeLs and safeTree
	StrictExpiry Choice `yaml:"strict_expiry" example:"true" flag:"drop expired values on time even from safeLs and safeTree; with =false, every list keeps renewed values during a network partition"`
	// this setting and the following ones work as for mirrors
	Owner string `yaml:"owner" is:"user" example:"haproxy" flag:"<USER> who owns FILE (default: unchanged)"`
	Group string `yaml:"group" is:"group" example:"haproxy" flag:"<GROUP> of FILE (default: unchanged)"`
	// check: haproxy -c -f $SYNCAGENT_STAGED/haproxy.cfg
	// on_change: [systemctl, reload-or-restart, haproxy]
	ChangeConfig `yaml:",inline"`
	Paused       bool `yaml:"paused" no_service:"a service cannot be paused: leave it out, and its files stay" example:"true"`
}

// Title is the template's name, or its destination.
func (t *TemplateConfig) Title() string { return cmp.Or(t.Name, t.Destination) }

// AsMirror returns what a template has in common with mirrors, as the settings of one that keeps its file.
func (t *TemplateConfig) AsMirror(file string) *MirrorConfig {
	dir := filepath.Dir(file)
	return &MirrorConfig{
		Name: t.Title(), Prefix: dir, Dir: dir, FileMode: t.FileMode, Owner: t.Owner, Group: t.Group, ChangeConfig: t.ChangeConfig, Paused: t.Paused,
	}
}

// File returns the file that is written: the destination, or what lies behind it if it is a link.
func (t *TemplateConfig) File() (string, error) {
	file, err := template.Behind(t.Destination)
	if err != nil {
		file = filepath.Clean(t.Destination)
	}
	return file, err
}

func (c *Config) checkTemplates(k *check, names map[string]string) {
	files := map[string]string{}
	for i := range c.Templates {
		t, key := &c.Templates[i], fmt.Sprintf("templates[%d]", i)
		t.check(k, key)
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

// check looks at a template by itself.
func (t *TemplateConfig) check(k *check, key string) {
	if err := record.CheckPath(t.Source); t.Source != "" && t.FromStore && err != nil {
		k.add(key+".source", "%v", err)
	}
	noFile := record.CheckPath(filepath.Clean(t.Destination)) != nil || path.Dir(t.Destination) == "/"
	if t.Destination != "" && noFile {
		k.add(key+".destination", "want a file in a directory, such as /etc/haproxy/haproxy.cfg")
	}
	if t.Prefix != "" {
		k.prefix(key+".prefix", t.Prefix)
	}
	k.rules(reflect.ValueOf(*t), key)
}

// CheckKey checks one of a template's keys. A pattern would match nothing, and so hide all values without an error.
func CheckKey(key string) error {
	if key == "" || strings.ContainsAny(key, "*?[") {
		return fmt.Errorf("want a key such as /web, without wildcards, not %q", key)
	}
	_, err := record.CleanPrefix("/" + strings.Trim(key, "/"))
	return err
}

// Closed says why the template cannot be rendered on this host at present; empty: it can.
func (t *TemplateConfig) Closed() string {
	var k check
	t.check(&k, "")
	return k.faults.closed()
}

// RenderedBelow returns patterns for the files in a directory that templates write. A mirror of the directory leaves them out.
func (c *Config) RenderedBelow(dir string) (patterns []string) {
	for i := range c.Templates {
		behind, _ := c.Templates[i].File()
		for _, file := range []string{c.Templates[i].Destination, behind} {
			if below(file, dir) {
				relative := strings.TrimPrefix(filepath.Clean(file), filepath.Clean(dir))
				patterns = append(patterns, mirror.Escape(relative))
			}
		}
	}
	return patterns
}
