package deploycmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/convert"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/deployrecord"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/placeholder"
)

// Limits of a deploy file.
const (
	maxFileBytes   = 256 << 10
	maxDirectories = 256
)

// file is a deploy file. After readFile, its names of files and directories lead there from the working directory.
type file struct {
	Name        string       `yaml:"name"`
	Network     string       `yaml:"network"`
	Policy      string       `yaml:"policy"`
	Services    string       `yaml:"services"`
	Directories []*directory `yaml:"directories"`

	name      string
	checkouts *git.Checkouts
}

// directory is one `import --delete`.
type directory struct {
	Dir         string    `yaml:"dir"`
	Prefix      string    `yaml:"prefix"`
	RawInclude  yaml.Node `yaml:"include"` // tells an empty list from none
	Include     []string  `yaml:"-"`
	Exclude     []string  `yaml:"exclude"`
	Mode        string    `yaml:"mode"`
	FollowLinks bool      `yaml:"follow_links"`
	MakePrivate bool      `yaml:"make_private"`
	Yes         bool      `yaml:"yes"`

	options   importer.Options
	selection *filter.Filter
}

const fileHint = "the file has name, network, policy, services and directories; a directory has dir, prefix, include, exclude, mode, follow_links, make_private and yes"

// goTypes matches where the parser names our types.
var goTypes = lazyregexp.New(` (in type|into) \S*deploycmd\.\w+`)

// readFile reads a deploy file. If that names a network, all later calls of env fail at an agent of another.
func readFile(env *cli.Env, name string) (*file, error) {
	text, err := cli.ReadFile("deploy file", name, maxFileBytes)
	if err != nil {
		return nil, err
	}
	f := &file{name: name, checkouts: &git.Checkouts{}}
	if err := cmp.Or(f.decode(text), f.complete()); err != nil {
		return nil, api.Errorf(api.CodeBadConfig, "%s: %s", name, goTypes().ReplaceAllString(err.Error(), "")).WithHint(fileHint)
	}
	if f.Network == "" {
		return f, nil
	}
	return f, env.RequireNetwork(f.Network, name)
}

func (f *file) decode(text []byte) error {
	d := yaml.NewDecoder(bytes.NewReader(text))
	d.KnownFields(true)
	if err := d.Decode(f); err != nil && !errors.Is(err, io.EOF) {
		return inOneLine(err)
	}
	if !errors.Is(d.Decode(&yaml.Node{}), io.EOF) {
		return errors.New("it has more than one document")
	}
	return nil
}

// inOneLine joins the lines of a parser's error.
func inOneLine(err error) error {
	if wrong, ok := errors.AsType[*yaml.TypeError](err); ok {
		return errors.New(strings.Join(wrong.Errors, "; "))
	}
	return err
}

// complete checks the decoded file.
func (f *file) complete() error {
	if len(f.Directories) > maxDirectories {
		return fmt.Errorf("%d directories, the limit is %d", len(f.Directories), maxDirectories)
	}
	if f.Name != "" {
		if _, err := deployrecord.ParseName(f.Name); err != nil {
			return err
		}
	}
	if _, err := record.ParseNetworkID(f.Network); err != nil && f.Network != "" {
		return fmt.Errorf("network: %w", err)
	}
	f.Policy, f.Services = f.beside(f.Policy), f.beside(f.Services)
	for n, d := range f.Directories {
		if d == nil || d.Dir == "" || d.Prefix == "" {
			return fmt.Errorf("directories[%d] needs dir and prefix", n)
		}
		d.Dir = f.beside(d.Dir)
		if err := d.complete(f.checkouts); err != nil {
			return fmt.Errorf("directories[%d]: %w", n, err)
		}
	}
	return nil
}

// beside resolves a name of the file from the file's own directory. The result is never -, which would mean standard input.
func (f *file) beside(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	name = filepath.Join(filepath.Dir(f.name), name)
	if name == "-" {
		return "./-"
	}
	return name
}

func (d *directory) complete(checkouts *git.Checkouts) (err error) {
	if err := placeholder.Check(d.Prefix); err != nil { // a deploy writes once for all hosts
		return fmt.Errorf("prefix: %w", err)
	}
	d.Prefix, err = record.CleanPrefix(placeholder.Unescape(d.Prefix))
	if err != nil {
		return err
	}
	if record.Reserved(d.Prefix) || record.Covers(path.Dir(api.ServicesPrefix), d.Prefix) {
		return fmt.Errorf("the prefix %s belongs to syncagent", d.Prefix)
	}
	if err := d.decodeInclude(); err != nil {
		return err
	}
	d.selection, err = filter.New(d.Include, d.Exclude, d.Prefix, d.Dir)
	if err != nil {
		return err
	}
	if d.Prefix == "/" && !batch.OwnOfImport(d.Prefix, d.Include).Spares(deployrecord.Root) {
		return fmt.Errorf("include names %s, which belongs to syncagent", batch.OwnPrefix)
	}
	d.options = importer.Options{Delete: true, Yes: d.Yes, Include: d.Include, Exclude: d.Exclude, FollowLinks: d.FollowLinks, FollowsGit: true, Git: checkouts}
	d.options.MakePrivate, d.options.Keep = d.MakePrivate, d.Mode == writer.KeepMode
	d.options.Mode, err = writer.ParseMode("mode", d.Mode)
	return err
}

// decodeInclude refuses an empty list. Commenting out its last pattern would otherwise select, and delete, all below the prefix.
func (d *directory) decodeInclude() error {
	if d.RawInclude.IsZero() {
		return nil
	}
	if err := d.RawInclude.Decode(&d.Include); err != nil {
		return inOneLine(err)
	}
	if len(d.Include) == 0 {
		return fmt.Errorf("line %d: include is empty; add a pattern, or remove the setting to select all below %s", d.RawInclude.Line, d.Prefix)
	}
	return nil
}

func (f *file) prefixes() (all []string) {
	for _, d := range f.Directories {
		all = append(all, d.Prefix)
	}
	return all
}

// names returns the names of the file, and of the files and directories that it deploys.
func (f *file) names() []string {
	names := []string{f.name, f.Policy, f.Services}
	for _, d := range f.Directories {
		names = append(names, d.Dir)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// checkNotOmitted refuses a sparse checkout that lacks a whole part. An import finds what it lacks inside a directory.
func (f *file) checkNotOmitted() error {
	for _, name := range f.names() {
		if f.checkouts.Omits(name) {
			return api.Errorf("held", "%s: %v", name, convert.ErrSparse)
		}
	}
	return nil
}

// edited reports whether some of the deployed files differ from their commit, or git cannot tell.
func (f *file) edited() bool {
	return slices.ContainsFunc(f.names(), func(name string) bool {
		edited, err := f.checkouts.Edited(name)
		return edited || err != nil
	})
}

func (d *directory) open() (convert.Dir, error) {
	files, err := convert.OpenDir(d.Dir, d.FollowLinks)
	if err != nil {
		return files, cli.ReadFailure("directory", d.Dir, err)
	}
	return files.AsCommit(d.options.Git), nil
}

// owns reports whether the import of the directory writes or deletes a path.
func (d *directory) owns(at string) bool {
	return at != d.Prefix && record.Covers(d.Prefix, at) && d.selection.Takes(record.Relative(d.Prefix, at))
}

// subtrees returns the prefixes that a comparison has to read.
func (d *directory) subtrees() (prefixes []string) {
	only, _ := d.selection.Bounds()
	for _, name := range only {
		prefixes = append(prefixes, record.Join(d.Prefix, name))
	}
	if len(prefixes) == 0 {
		return []string{d.Prefix}
	}
	return prefixes
}

// checkApart refuses directories of which one would delete or overwrite the values of another, in every run.
func (f *file) checkApart() error {
	for _, d := range f.Directories {
		var rivals []*directory
		for _, other := range f.Directories {
			if other != d && record.Overlap(d.Prefix, other.Prefix) {
				rivals = append(rivals, other)
			}
		}
		if len(rivals) == 0 {
			continue
		}
		if err := f.checkOwnFiles(d, rivals); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) checkOwnFiles(d *directory, rivals []*directory) error {
	files, err := d.open()
	if err != nil {
		return err
	}
	defer files.Close() //nolint:errcheck // read only
	return files.Within(d.selection).Names(func(v *convert.Value) error {
		if v.IsPlace() { // the import decides whether it matters
			return nil
		}
		at := record.Join(d.Prefix, v.Name)
		for _, rival := range rivals {
			if d.owns(at) && filter.LeftOut(v.Name) == "" && rival.owns(at) {
				return api.Errorf(api.CodeBadConfig, "%s: %s comes from %s, and the directory %s would delete or overwrite it", f.name, at, d.Dir, rival.Dir).
					WithHint("leave it out of one of them with exclude")
			}
		}
		return nil
	})
}
