package config

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/token"

	"syncagent/agent/api"
	"syncagent/internal/peeraddr"
	"syncagent/internal/text/oddspace"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/usertext"
	"syncagent/internal/text/yamlscan"
)

// SystemFile is where the configuration of the host's own agent lies.
const SystemFile = "/etc/syncagent/syncagent.yaml"

// MaxBytes bounds the text of a configuration.
const MaxBytes = 1 << 20

// Find says which file to read: explicit if not empty, else $SYNCAGENT_CONFIG, else for others than root
// $XDG_CONFIG_HOME/syncagent/syncagent.yaml if it exists, else SystemFile. Never anything in the working directory.
func Find(explicit string) string {
	if explicit != "" {
		return explicit
	}
	if file := os.Getenv("SYNCAGENT_CONFIG"); file != "" {
		return file
	}
	if os.Geteuid() != 0 {
		if dir, err := os.UserConfigDir(); err == nil {
			file := filepath.Join(dir, "syncagent", "syncagent.yaml")
			if _, err := os.Stat(file); err == nil {
				return file
			}
		}
	}
	return SystemFile
}

// Load reads a configuration: overrides (key path -> value, from flags) over environment variables over the file over
// Default. The error is an *api.Error that lists the faults; it wraps fs.ErrNotExist when there is no file. Users and groups
// that this host lacks are none: an agent starts without the parts that need them. Check names them.
func Load(file string, overrides map[string]string) (Config, error) {
	text, err := readFile(file)
	if err != nil {
		return Config{}, err
	}
	r := read(file, text, os.LookupEnv, overrides)
	return r.config, r.faults.Errors().Err(file)
}

// Check reads a configuration as Load does. Its error also lists users, groups and files of triggers that are missing or
// faulty on this host.
func Check(file string) (Config, error) {
	text, err := readFile(file)
	if err != nil {
		return Config{}, err
	}
	r := read(file, text, os.LookupEnv, nil)
	if len(r.faults.Errors()) == 0 {
		r.faults = append(r.faults, r.config.triggerFaults()...)
	}
	return r.config, r.faults.withHint(file, hintExample)
}

// Setting is one setting in force, as text, and what set it: a place in the file, a variable, or "default".
type Setting struct {
	Key, Value, Origin string
}

// Settings reads a configuration as Load does, and lists its settings in the order of the example. It hides the invitation.
func Settings(file string) (list []Setting, err error) {
	text, err := readFile(file)
	if err != nil {
		return nil, err
	}
	r := read(file, text, os.LookupEnv, nil)
	if err := r.faults.Errors().Err(file); err != nil {
		return nil, err
	}
	shown := r.config.WithoutSecrets()
	for _, s := range shown.each() {
		list = append(list, Setting{s.key, s.text(), r.origin(s.key)})
	}
	return list, nil
}

// Socket returns the socket that a configuration names, even if other parts of the file are invalid, for example while it is
// being edited. It returns "" if the file does not clearly name one.
func Socket(file string) string {
	text, err := readFile(file)
	if err != nil {
		return ""
	}
	for {
		r := read(file, text, os.LookupEnv, nil)
		switch {
		case slices.ContainsFunc(r.faults, func(f Fault) bool { return f.Key == "api.socket" }):
			return ""
		case r.origin("api.socket") != "default":
			return r.config.API.Socket
		case len(r.places) > 0 || len(r.faults) == 0 || r.faults[0].Line < 2:
			return ""
		}
		lines := bytes.SplitAfter(text, []byte("\n")) // it is no YAML: look at what stands above the fault
		text = bytes.Join(lines[:min(r.faults[0].Line, len(lines))-1], nil)
	}
}

func readFile(file string) ([]byte, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &api.Error{
			Code: api.CodeBadConfig, Err: err, Message: "no configuration at " + file,
			Hint: "make one with syncagent init or syncagent join, or name it with --config",
		}
	}
	var text []byte
	if err == nil {
		defer f.Close() //nolint:errcheck // read only
		text, err = usertext.ReadUnchecked(f, MaxBytes)
	}
	if err == nil {
		err = yamlscan.CheckText(text)
	}
	if errors.Is(err, usertext.ErrTooLong) || errors.Is(err, usertext.ErrNotText) {
		return nil, &api.Error{Code: api.CodeBadConfig, Message: fmt.Sprintf("%s: %v", file, err)}
	}
	if err != nil {
		return nil, &api.Error{Code: api.CodeBadConfig, Err: err, Message: fmt.Sprintf("read configuration: %v", err)}
	}
	return text, nil
}

// reader has a configuration, what set each of its settings, and everything that is wrong with them.
type reader struct {
	config   Config
	faults   Faults
	warnings Faults
	places   map[string]*token.Position // key path -> where the file set it
	sources  map[string]string          // key path -> the variable or flag that set it
	spaces   oddspace.Lines             // of the file
	deploy   *aliases                   // nil unless the file is a deploy file
}

func newReader() *reader {
	return &reader{config: Default(), places: map[string]*token.Position{}, sources: map[string]string{}}
}

// read does all of Load that needs no disk.
func read(file string, text []byte, lookup func(string) (string, bool), overrides map[string]string) *reader {
	r := newReader()
	r.yaml(text)
	empty := mayBeEmpty()
	for _, s := range r.config.settings() {
		if !s.hasVariable() {
			continue
		}
		if value, ok := lookup(EnvName(s.key)); ok && (value != "" || slices.Contains(empty, s.key)) {
			r.override(s, EnvName(s.key), value)
		}
		if value, ok := overrides[s.key]; ok {
			r.override(s, "flag for "+s.key, value)
		}
	}
	r.config.addPorts()
	if file != "" {
		absolute, err := filepath.Abs(file)
		if err != nil {
			r.faults = append(r.faults, Fault{Message: err.Error()})
			return r
		}
		r.config.File = absolute
		r.config.resolvePaths()
	}
	r.check(fromFile)
	return r
}

// addPorts gives the default port to the hosts in listen and bootstrap that have none.
func (c *Config) addPorts() {
	for _, list := range [][]string{c.Listen, c.Bootstrap} {
		for i, address := range list {
			list[i] = peeraddr.WithPort(address)
		}
	}
}

func (r *reader) override(s setting, source, text string) {
	r.sources[s.key] = source
	if err := s.set(text); err != nil {
		r.faults = append(r.faults, Fault{Source: source, Key: s.key, Message: err.Error()})
	}
}

// check adds what is wrong with the settings, each with what set it. A value that could not be read is one fault, not two.
func (r *reader) check(from origin) {
	if r.stopped() { // the settings that were not read would count as missing
		return
	}
	unread := map[string]bool{}
	for _, f := range r.faults {
		unread[f.Key] = f.Key != ""
	}
	k := check{from: from, written: r.places}
	r.config.check(&k)
	if !k.stopped() {
		k.faults = append(k.faults, r.config.unexpanded()...)
	}
	for _, f := range k.faults {
		if !unread[f.Key] {
			r.faults = append(r.faults, r.located(f))
		}
	}
	for _, w := range k.warnings {
		r.warnings = append(r.warnings, r.located(w))
	}
}

// located returns a fault with what set its key.
func (r *reader) located(f Fault) Fault {
	list, _, _ := strings.Cut(f.Key, "[") // a variable sets a list as a whole
	if source, ok := r.sources[list]; ok {
		f.Source = source
	} else if at := r.place(f.Key); at != nil {
		f.Line, f.Column = at.Line, at.Column
	}
	return f
}

// place finds where the file set a key, or the nearest key above it.
func (r *reader) place(key string) *token.Position {
	for key != "" {
		if at, ok := r.places[key]; ok {
			return at
		}
		key = key[:max(strings.LastIndexAny(key, ".["), 0)]
	}
	return nil
}

// origin says what set a key.
func (r *reader) origin(key string) string {
	if source, ok := r.sources[key]; ok {
		return source
	}
	if at, ok := r.places[key]; ok {
		return fmt.Sprintf("%s:%d", r.config.File, at.Line)
	}
	return "default"
}

// resolvePaths makes paths absolute: relative ones start at the directory of the file, so that a folder with an agent in it
// can be moved, and so that the working directory never matters.
func (c *Config) resolvePaths() {
	for _, p := range c.paths() {
		file := p.value.String()
		if file != "" && !filepath.IsAbs(file) {
			file = c.beside(file)
		}
		if secret.CheckFileName(file) != nil {
			file = filepath.Join(os.DevNull, keyInPlaceOfName)
		}
		p.value.SetString(file)
	}
}

// keyInPlaceOfName replaces a key in a setting that should name its file, so that no error, alarm or support bundle can repeat the key.
// The file cannot exist, and the agent starts without the part that needs it.
const keyInPlaceOfName = "(the setting has a key itself, not the name of its file)"

// paths returns the settings that are paths of files.
func (c *Config) paths() []setting {
	return slices.DeleteFunc(c.each(), func(s setting) bool { return s.tag.Get("path") != "true" })
}

// unexpanded returns faults for paths that only a shell would understand, such as ~/certs. The agent and its commands may run as
// different users, so nothing is replaced.
func (c *Config) unexpanded() (faults Faults) {
	for _, p := range c.paths() {
		if err := usertext.CheckFile(filepath.Dir(c.File), p.value.String()); err != nil {
			faults = append(faults, Fault{Key: p.key, Message: err.Error()})
		}
	}
	return faults
}
