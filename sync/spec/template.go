package spec

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"syncagent/internal/record"
)

// Template is one file that is rendered from values. The comments name the defaults of empty fields.
type Template struct {
	// for logs and status; default: the destination
	Name string `yaml:"name" example:"haproxy"`
	// the template file on this host
	Source string `yaml:"source" required:"true" path:"true" example:"/etc/syncagent/templates/haproxy.cfg"`
	// source is a path in the store; such a template cannot read local files or the environment
	FromStore   bool   `yaml:"from_store" example:"true" group:"the template" quiet:"false" flag:"TEMPLATE is the path of a value"`
	Destination string `yaml:"destination" required:"true" path:"true" example:"/etc/haproxy/haproxy.cfg"`
	// keys are looked up below it; default: all of the store
	Prefix string `yaml:"prefix" example:"/config" group:"the template" quiet:"false" flag:"look up keys below this <PATH>"`
	// the template finds values only at and below these keys, as in confd; default: everywhere below prefix
	Keys []string `yaml:"keys" is:"key" example:"[/web, /db/host]" group:"the template" quiet:"false" flag:"find values only at and below <KEY>, as the keys of confd do; may be repeated"`
	// the set of template functions: consul-template (default) or confd
	Functions string `yaml:"functions" oneof:"consul-template confd" example:"confd" group:"the template" quiet:"false" flag:"<SET> of functions that the template uses: consul-template or confd"`
	// default: {{
	LeftDelim  string `yaml:"left_delimiter" example:"'<<'" group:"the template" quiet:"false" flag:"<TEXT> that begins an action of the template"`
	RightDelim string `yaml:"right_delimiter" example:"'>>'" group:"the template" quiet:"false" flag:"<TEXT> that ends an action"`
	// default: unchanged, or 0644 for a new file, which is private if a value is. A private value needs a private mode or file
	FileMode FileMode `yaml:"file_mode" example:"'0640'" group:"files" quiet:"false" flag:"<MODE> of FILE (default: unchanged, or 0644 for a new one; private if a value is)"`
	// which lists keep a renewed value after its expiry, during a network partition or without the agent: none with true,
	// all with false; default: those of safeLs and safeTree
	StrictExpiry Choice `yaml:"strict_expiry" example:"true" group:"files" quiet:"true" flag:"drop expired values on time even from safeLs and safeTree; with =false, every list keeps renewed values during a network partition"`
	// this setting and the following ones work as for mirrors
	Owner string `yaml:"owner" is:"user" example:"haproxy" group:"files" quiet:"false" flag:"<USER> who owns FILE (default: unchanged)"`
	Group string `yaml:"group" is:"group" example:"haproxy" group:"files" quiet:"false" flag:"<GROUP> of FILE (default: unchanged)"`
	// check: haproxy -c -f $SYNCAGENT_STAGED/haproxy.cfg
	// on_change: [systemctl, reload-or-restart, haproxy]
	ChangeConfig `yaml:",inline"`
	Paused       bool `yaml:"paused" example:"true"`
}

// Title is the template's name, or its destination.
func (t *Template) Title() string { return cmp.Or(t.Name, t.Destination) }

// AsMirror returns what a template has in common with mirrors, as the settings of one that keeps its file.
func (t *Template) AsMirror(file string) *Mirror {
	dir := filepath.Dir(file)
	return &Mirror{
		Name: t.Title(), Prefix: dir, Dir: dir, FileMode: t.FileMode, Owner: t.Owner, Group: t.Group, ChangeConfig: t.ChangeConfig, Paused: t.Paused,
	}
}

// check looks at what no tag says.
func (t *Template) check(k *checker) {
	if t.Source != "" && t.FromStore {
		k.note(Refuses, "source", record.CheckPath(t.Source))
	}
	if t.Destination != "" && record.CheckPath(filepath.Clean(t.Destination)) != nil {
		k.refuse("destination", "want a file in a directory, such as /etc/haproxy/haproxy.cfg")
	}
	if t.Prefix != "" {
		k.note(Refuses, "prefix", CheckPrefix(t.Prefix))
	}
}

// CheckKey checks one of a template's keys. A pattern would match nothing, and so hide all values without an error.
func CheckKey(key string) error {
	if key == "" || strings.ContainsAny(key, "*?[") {
		return fmt.Errorf("want a key such as /web, without wildcards, not %q", key)
	}
	_, err := record.CleanPrefix("/" + strings.Trim(key, "/"))
	return err
}
