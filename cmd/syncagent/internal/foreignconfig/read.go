package foreignconfig

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"
	"github.com/hashicorp/hcl"
	"github.com/hashicorp/hcl/hcl/parser"

	"syncagent/agent/config"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/nesting"
	"syncagent/internal/text/usertext"
	"syncagent/sync/spec"
	"syncagent/sync/template"
)

// confdSettings is the file with the settings for all templates of confd. It lies beside conf.d and templates.
const confdSettings = "confd.toml"

// block is a block of HCL or a table of TOML.
type block = map[string]any

// foreignConfig is a configuration of consul-template or confd, read from any number of files.
type foreignConfig struct {
	consul, confd    []block // templates
	wait, delimiters block   // of consul-template, for all its templates; later files override earlier ones field by field

	prefixes map[string]string // by directory of confd: the prefix in its confd.toml
	leftOut  []string          // files and settings that have no counterpart; never their values, which may be tokens
}

// readForeign reads a file, or all files in and below a directory.
func readForeign(name string) (*foreignConfig, error) {
	c := &foreignConfig{wait: block{}, delimiters: block{}, prefixes: map[string]string{}}
	if filepath.Base(name) == confdSettings {
		name = filepath.Dir(name)
	}
	read, none := c.readFile, "%s: it has no template"
	if isDir(name) {
		read, none = c.readDir, "%s has no templates of consul-template or confd"
	}
	if err := read(name); err != nil {
		return nil, err
	}
	if len(c.consul)+len(c.confd) == 0 {
		return nil, fmt.Errorf(none, name)
	}
	for _, t := range c.consul {
		c.addDefaults(t)
	}
	return c, nil
}

func isDir(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// readDir reads every file at any depth, in the order of their names, as consul-template does. An invalid file is an error if its name
// and place say that it is a configuration. Others may be templates or notes, and get a comment.
func (c *foreignConfig) readDir(dir string) error {
	main := filepath.Clean(dir)
	if isDir(filepath.Join(dir, "conf.d")) {
		main = filepath.Join(dir, "conf.d")
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(below string, d fs.DirEntry, err error) error {
		name := filepath.Join(dir, below)
		switch {
		case err != nil:
			return fmt.Errorf("%s: %w", dir, err)
		case below == "." || d.Name() == confdSettings: // each resource reads its own
			return nil
		case d.IsDir() && below == "templates" && len(c.confd) > 0: // the sources of conf.d, which was read before
			return fs.SkipDir
		case d.IsDir() && strings.HasPrefix(d.Name(), "."): // version control, or the copies in a volume of Kubernetes
			c.leaveOut(name, "a hidden directory is not read")
			return fs.SkipDir
		case d.IsDir():
			return nil
		case name == main: // conf.d is a link
			return c.readDir(name)
		}
		if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
			c.leaveOut(name, "it is not a regular file")
			return nil
		}
		err = c.readFile(name)
		if err != nil && (filepath.Dir(name) != main || !slices.Contains([]string{".hcl", ".json", ".toml"}, filepath.Ext(name))) {
			c.leftOut = append(c.leftOut, err.Error())
			return nil
		}
		return err
	})
}

func (c *foreignConfig) leaveOut(what, why string) { c.leftOut = append(c.leftOut, what+": "+why) }

// leaveOutSettings notes the settings that remain of a file.
func (c *foreignConfig) leaveOutSettings(file string, rest block) {
	for _, name := range slices.Sorted(maps.Keys(rest)) {
		why := "syncagent has no such setting"
		switch name {
		case "exec":
			why = "let systemd run the program, and reload it with on_change"
		case "consul", "vault", "backend", "nodes":
			why = "all values come from the agent; syncagent import copies them"
		case "confdir":
			why = "the files beside this one were read; convert that directory if it is another"
		}
		c.leaveOut(file+": "+name, why)
	}
}

func (c *foreignConfig) readFile(name string) error {
	text, err := usertext.ReadFile(name, config.MaxBytes)
	switch {
	case err != nil:
	case filepath.Ext(name) == ".toml":
		err = c.readConfd(name, text)
	default:
		err = c.readConsul(name, text)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// readConsul reads one file of consul-template.
func (c *foreignConfig) readConsul(name string, text []byte) error {
	if err := nesting.Check(string(text)); err != nil {
		return err
	}
	all, err := parseHCL(text)
	if err != nil {
		return err
	}
	if templates, ok := all["template"].([]block); ok {
		c.consul = append(c.consul, templates...)
		delete(all, "template")
	}
	maps.Copy(c.wait, waitOf(all["wait"]))
	maps.Copy(c.delimiters, lastBlock(all["default_delimiters"]))
	delete(all, "wait")
	delete(all, "default_delimiters")
	c.leaveOutSettings(name, all)
	return nil
}

// errNotConsul stands for the errors of the HCL library, which may quote a token for Consul.
var errNotConsul = errors.New("it is not a configuration of consul-template")

// parseHCL reads HCL, or its form in JSON.
func parseHCL(text []byte) (all block, err error) {
	if json.Valid(text) {
		if !jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)) { // the text is UTF-8, so no other fault is left
			return nil, errors.New("it has a \\u escape for half of a character")
		}
		text = []byte(jsonString().ReplaceAllStringFunc(string(text), withPlainEscapes))
	}
	defer func() {
		if recover() != nil { // the library panics at an escape or a number that it cannot read
			all, err = nil, errNotConsul
		}
	}()
	all = block{}
	if err := hcl.Decode(&all, string(text)); err != nil {
		if at, ok := errors.AsType[*parser.PosError](err); ok {
			return nil, fmt.Errorf("line %d is not valid HCL", at.Pos.Line)
		}
		return nil, errNotConsul
	}
	return all, nil
}

var jsonString = lazyregexp.New(`"([^"\\]|\\.)*"`)

// withPlainEscapes returns a valid string of JSON without the escapes that the HCL library cannot read: \/ and surrogate pairs.
func withPlainEscapes(quoted string) string {
	var s string
	_ = json.Unmarshal([]byte(quoted), &s) // it is valid
	plain, _ := plainJSON(s)               // a string always encodes
	return string(plain)
}

// lastBlock returns the block that counts if HCL has several of one name, or nil.
func lastBlock(v any) block {
	if blocks, ok := v.([]block); ok && len(blocks) > 0 {
		return blocks[len(blocks)-1]
	}
	return nil
}

// waitOf returns the setting wait as a block. Its short forms are "1s" and "1s:4s".
func waitOf(v any) block {
	if b, ok := v.(block); ok {
		return b
	}
	if b := lastBlock(v); b != nil || v == nil {
		return b
	}
	low, high, _ := strings.Cut(fmt.Sprint(v), ":")
	return block{"min": low, "max": high}
}

// waits reports whether a block wait is switched on.
func waits(wait block) bool {
	low, err := time.ParseDuration(fmt.Sprint(wait["min"])) // an invalid time is passed on, for the agent to report
	return fmt.Sprint(wait["enabled"]) != "false" && wait["min"] != nil && (err != nil || low > 0)
}

// addDefaults gives a template of consul-template the settings for all, and puts those of its block exec where its older ones are.
func (c *foreignConfig) addDefaults(t block) {
	own := waitOf(t["wait"])
	delete(t, "wait")
	switch {
	case waits(own):
		t["wait"] = own
	case waits(c.wait):
		t["wait"] = c.wait
	}
	for _, side := range []string{"left", "right"} {
		if t[side+"_delimiter"] == nil && c.delimiters[side] != nil {
			t[side+"_delimiter"] = c.delimiters[side]
		}
	}
	exec := lastBlock(t["exec"])
	for name, older := range map[string]string{"command": "command", "timeout": "command_timeout"} {
		if v, there := exec[name]; there {
			t[older] = v
			delete(exec, name)
		}
	}
	if exec != nil && len(exec) == 0 {
		delete(t, "exec")
	}
}

// readConfd reads a template resource of confd.
func (c *foreignConfig) readConfd(name string, text []byte) error {
	all, err := parseTOML(text)
	if err != nil {
		return err
	}
	t, _ := all["template"].(block)
	if len(t) == 0 {
		return errors.New("it has no [template]")
	}
	t = lowerNames(t)
	dir, err := confdDir(name)
	if err != nil {
		return err
	}
	prefix, err := c.confdPrefix(dir)
	if err != nil {
		return err
	}
	own, _ := t["prefix"].(string)
	if prefix != "" && own != "" && path.Join("/", own) != path.Join("/", prefix) {
		c.leaveOut(name+": prefix", "confd uses the prefix of "+confdSettings+" instead")
	}
	if prefix := cmp.Or(prefix, own); prefix != "" {
		t["prefix"] = path.Join("/", prefix)
	}
	if src, ok := t["src"].(string); ok && !filepath.IsAbs(src) {
		t["src"] = filepath.Join(dir, "templates", src)
	}
	t["keys"], err = confdKeys(t["keys"])
	if err != nil {
		return err
	}
	t["functions"] = string(template.Confd)
	c.confd = append(c.confd, t)
	delete(all, "template")
	c.leaveOutSettings(name, all)
	return nil
}

// confdKeys returns the keys of a resource as the setting keys has them; none if they cover everything.
func confdKeys(setting any) ([]any, error) {
	list, isList := setting.([]any)
	if setting != nil && !isList {
		return nil, errors.New(`keys: want a list such as ["/web"]`)
	}
	keys := make([]any, len(list))
	for i, item := range list {
		text, isText := item.(string)
		if !isText {
			return nil, errors.New(`keys: want a list such as ["/web"]`)
		}
		key := path.Join("/", strings.TrimSuffix(text, "/*"))
		if key == "/" {
			return nil, nil
		}
		if err := spec.CheckKey(key); err != nil {
			return nil, fmt.Errorf("keys: %w", err)
		}
		keys[i] = key
	}
	return keys, nil
}

// confdDir returns the directory of confd for a resource: the one above conf.d, or else above the resource's own directory.
func confdDir(resource string) (string, error) {
	resource, err := filepath.Abs(resource)
	if above, _, found := strings.CutLast(resource, "/conf.d/"); found {
		return above + "/", err
	}
	return filepath.Dir(filepath.Dir(resource)), err
}

// confdPrefix returns the prefix for all templates in a directory of confd, or nothing.
func (c *foreignConfig) confdPrefix(dir string) (string, error) {
	if prefix, known := c.prefixes[dir]; known {
		return prefix, nil
	}
	file := filepath.Join(dir, confdSettings)
	text, err := usertext.ReadFile(file, config.MaxBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	all, err := parseTOML(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	c.prefixes[dir], _ = all["prefix"].(string)
	delete(all, "prefix")
	c.leaveOutSettings(file, all)
	return c.prefixes[dir], nil
}

func parseTOML(text []byte) (block, error) {
	if err := nesting.Check(string(text)); err != nil {
		return nil, err
	}
	var all block
	if err := toml.Unmarshal(text, &all); err != nil {
		if at, ok := errors.AsType[toml.ParseError](err); ok {
			return nil, fmt.Errorf("line %d is not valid TOML", at.Position.Line)
		}
		return nil, errors.New("it is not a configuration of confd")
	}
	return lowerNames(all), nil
}

// lowerNames returns a table with its names in lower case: confd reads them in any case.
func lowerNames(table block) block {
	lower := block{}
	for name, v := range table {
		lower[strings.ToLower(name)] = v
	}
	return lower
}
