//go:build linux && !client

package deploycmd

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/batch"
	"syncagent/agent/config"
	"syncagent/agent/convert"
	"syncagent/agent/importer"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/deployrecord"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/internal/sys/git"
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
	Dir    string `yaml:"dir"`
	Prefix string `yaml:"prefix"`
	// Commenting out the last pattern of Include must not select, and delete, all below the prefix.
	Include     []string `yaml:"include" nonempty:"add a pattern, or remove the setting to select all below the prefix"`
	Exclude     []string `yaml:"exclude"`
	Mode        string   `yaml:"mode"`
	FollowLinks truth    `yaml:"follow_links"`
	MakePrivate truth    `yaml:"make_private"`
	Yes         truth    `yaml:"yes"`

	options   importer.Options
	selection *filter.Filter
}

const fileHint = "the file has name, network, policy, services and directories; a directory has dir, prefix, include, exclude, mode, follow_links, make_private and yes"

// truth is a switch, which may also be written in the words of YAML 1.1.
type truth bool

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *truth) UnmarshalText(text []byte) error {
	switch strings.ToLower(string(text)) {
	case "true", "yes", "y", "on":
		*t = true
	case "false", "no", "n", "off":
		*t = false
	default:
		return fmt.Errorf("want true or false, not %q", text)
	}
	return nil
}

// readFile reads a deploy file. If that names a network, all later calls of env fail at an agent of another.
func readFile(env *cli.Env, name string) (*file, error) {
	text, err := cli.ReadFile("deploy file", name, maxFileBytes)
	if err != nil {
		return nil, err
	}
	f := &file{name: name, checkouts: &git.Checkouts{}}
	if err := f.decode(text); err != nil {
		return nil, err
	}
	if err := f.complete(); err != nil {
		return nil, api.Errorf(api.CodeBadConfig, "%s: %v", name, err).WithHint(fileHint)
	}
	if f.Network == "" {
		return f, nil
	}
	return f, env.RequireNetwork(f.Network, name)
}

func (f *file) decode(text []byte) error { return config.DecodeDeploy(f.name, text, f, fileHint) }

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
		if d.Dir == "" || d.Prefix == "" {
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
	if err := filter.CheckSize(d.Include, d.Exclude); err != nil {
		return err
	}
	d.selection, err = filter.New(d.Include, d.Exclude, d.Prefix, d.Dir)
	if err != nil {
		return err
	}
	if d.Prefix == "/" && !batch.OwnOfImport(d.Prefix, d.Include).Spares(deployrecord.Root) {
		return fmt.Errorf("include names %s, which belongs to syncagent", batch.OwnPrefix)
	}
	d.options = importer.Options{Delete: true, Yes: bool(d.Yes), Include: d.Include, Exclude: d.Exclude, FollowsGit: true, Git: checkouts}
	d.options.FollowLinks = bool(d.FollowLinks)
	d.options.MakePrivate, d.options.Keep = bool(d.MakePrivate), d.Mode == writer.KeepMode
	d.options.Mode, err = writer.ParseMode("mode", d.Mode)
	return err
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
	files, err := convert.OpenDir(d.Dir, bool(d.FollowLinks))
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
