// Package clientfile reads and writes the client file, which describes a fleet for a machine without an agent: its network, its servers,
// their certificate authority, and the keys of the user. --config takes it in place of the configuration of a host.
package clientfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/secret"
)

// MaxBytes bounds a client file, and the configuration of a host from which it has to be told.
const MaxBytes = 1 << 20

// Hint lists the settings.
const Hint = "a client file has network, servers, ca, cert, key_file and admin_key; `syncagent config client` makes one"

// File is a client file. Its names of files lead there from the working directory; in its text, they start at its own directory.
type File struct {
	Network  string   `yaml:"network"`
	Servers  []string `yaml:"servers,flow"`
	CA       string   `yaml:"ca,omitempty"`
	Cert     string   `yaml:"cert,omitempty"`
	KeyFile  string   `yaml:"key_file,omitempty"`
	AdminKey string   `yaml:"admin_key,omitempty"`
}

// Name is a setting that names a file.
type Name struct {
	Setting string
	File    *string
}

// Names returns the settings that name a file, and are set.
func (f *File) Names() []Name {
	all := []Name{{"ca", &f.CA}, {"cert", &f.Cert}, {"key_file", &f.KeyFile}, {"admin_key", &f.AdminKey}}
	return slices.DeleteFunc(all, func(n Name) bool { return *n.File == "" })
}

var (
	serversLine = lazyregexp.New(`(?m)^servers\s*:`)
	networkLine = lazyregexp.New(`(?m)^network\s*:\s*["']?(\w+)`)
	goType      = lazyregexp.New(` (in type|into) clientfile\.File`)
)

// Peek tells a client file from the configuration of a host, which has no setting servers, and returns the network of either. It also
// finds both in a text that is no valid YAML. The error says that it cannot tell whether the text names a network.
func Peek(text []byte) (network string, isClient bool, err error) {
	var top struct {
		Network string    `yaml:"network"`
		Servers yaml.Node `yaml:"servers"`
	}
	var document yaml.Node
	if yaml.Unmarshal(text, &document) != nil || checkKeys(&document) != nil || document.Decode(&top) != nil {
		isClient = serversLine().Match(text)
		line := networkLine().FindSubmatch(text)
		if line == nil {
			return "", isClient, errors.New("it is no valid configuration")
		}
		top.Network = string(line[1])
	}
	isClient = isClient || !top.Servers.IsZero()
	if _, err := record.ParseNetworkID(top.Network); err != nil && top.Network != "" {
		return "", isClient, errors.New("network: want the ID of a network, which has 52 characters")
	}
	return top.Network, isClient, nil
}

// maxKeys bounds a mapping. The decoder compares every pair of its keys, and reports each pair that is equal.
const maxKeys = 50

// checkKeys refuses a document that would take the decoder too long.
func checkKeys(document *yaml.Node) error {
	for nodes := []*yaml.Node{document}; len(nodes) > 0; nodes = nodes[1:] {
		n := nodes[0]
		if n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys {
			return fmt.Errorf("line %d: more than %d settings", n.Line, maxKeys)
		}
		nodes = append(nodes, n.Content...)
	}
	return nil
}

// Parse returns the client file that has this name and text.
func Parse(name string, text []byte) (*File, error) {
	var document yaml.Node
	_ = yaml.Unmarshal(text, &document) // the decoder reports errors of syntax
	if err := checkKeys(&document); err != nil {
		return nil, err
	}
	f := &File{}
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	err := d.Decode(f)
	if wrong, ok := errors.AsType[*yaml.TypeError](err); ok {
		return nil, errors.New(goType().ReplaceAllString(strings.Join(wrong.Errors, "; "), ""))
	}
	if err != nil {
		return nil, err
	}
	if !errors.Is(d.Decode(&yaml.Node{}), io.EOF) {
		return nil, errors.New("it has more than one document")
	}
	if _, err := record.ParseNetworkID(f.Network); err != nil {
		return nil, errors.New("network: want the ID of a network, which has 52 characters")
	}
	if len(f.Servers) == 0 || slices.Contains(f.Servers, "") {
		return nil, errors.New("servers: want a list such as [https://web1:7426]")
	}
	dir := dirOf(name)
	for _, n := range f.Names() {
		if err := secret.CheckFileName(*n.File); err != nil {
			return nil, fmt.Errorf("%s: %w", n.Setting, err)
		}
		*n.File = userfile.ExpandHome(*n.File)
		if !filepath.IsAbs(*n.File) {
			*n.File = filepath.Join(dir, *n.File)
		}
	}
	return f, nil
}

// Text returns the text that the file has under a name.
func (f *File) Text(name string) ([]byte, error) {
	out, dir := *f, dirOf(name)
	for _, n := range out.Names() {
		file := filepath.Join(resolved(filepath.Dir(*n.File)), filepath.Base(*n.File)) // a link to a key stays one
		relative, err := filepath.Rel(dir, file)
		if err != nil {
			return nil, err
		}
		*n.File = relative
	}
	text, err := yaml.Marshal(out)
	return append([]byte("# A fleet of syncagent, for --config or SYNCAGENT_CONFIG. Names of files are relative to this file.\n"), text...), err
}

// dirOf returns the directory in which a file really is, so that a link to a client file works as the file does.
func dirOf(name string) string {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	return resolved(filepath.Dir(name))
}

// resolved returns the absolute name of a directory, without links. If that fails, opening a file there says why.
func resolved(dir string) string {
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	return dir
}
