package convert

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/internal/filter"
	"syncagent/internal/sys/git"
)

// The reasons why a checkout differs from its commit. Each is reported once, for a file or for the highest directory of such files.
var (
	ErrSparse  = errors.New("git tracks it, but this sparse checkout lacks it; run `git sparse-checkout add` for its directory, or `git sparse-checkout disable`")
	ErrIgnored = errors.New("git ignores it, so other checkouts of this commit lack it")
)

// InCheckout returns the directory with one more reason to leave something out: ErrSparse.
func (d Dir) InCheckout(checkouts *git.Checkouts) Dir {
	d.git = checkouts
	return d
}

// AsCommit is InCheckout for a directory that has to equal its commit, apart from edits. It also gives ErrIgnored for the files that git
// ignores, and no ErrEmptyDir for what `git mv` leaves behind. It is an error if git's index cannot be read.
//
// Build output is no part of a commit. So git has no say about the files of an include pattern that selects no tracked file, or about
// a directory without any. Nor has it about a file that a pattern selects by its own name.
func (d Dir) AsCommit(checkouts *git.Checkouts) Dir {
	d.git, d.asCommit = checkouts, true
	return d
}

// checkoutPart is the part of a walk that one git.Directory knows. A part begins at the top of the walk, behind a link to a directory,
// and at a nested checkout such as a submodule. The names of its methods are those of the walk.
type checkoutPart struct {
	top    string
	git    *git.Directory
	sparse []string         // where selected files are left out
	strict bool             // see Dir.AsCommit
	output []*filter.Filter // the patterns that select no tracked file; only if strict
}

// placeholders are tracked only to keep an otherwise ignored directory in git.
var placeholders = []string{".gitignore", ".gitkeep", ".keep"}

// beginsPart reports whether the checkout of a directory may differ from that of its parent in the walk.
func (w *walked) beginsPart(entries []fs.DirEntry) bool {
	if w.parent == nil || w.isLink {
		return true
	}
	return hasEntry(entries, ".git") && !w.part.refusesDir(w.name) // as for a clone in an ignored directory
}

func hasEntry(entries []fs.DirEntry, name string) bool {
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == name })
}

// partAt asks git about a directory. It returns nil if git has nothing to say.
func (d Dir) partAt(top string) (*checkoutPart, error) {
	if d.git == nil {
		return nil, nil
	}
	known, err := d.git.Directory(d.name + "/" + top)
	if err != nil && d.asCommit {
		return nil, api.Errorf("held", "cannot tell which files git has: %v", err).
			WithHint("make the index readable; if it is damaged, delete it and run `git reset`, or clone the repository again")
	}
	if known == nil {
		return nil, nil
	}
	p := &checkoutPart{top: top, git: known, strict: d.asCommit}
	if p.strict {
		p.output = eachInclude(d.within)
	}
	for f := range known.Files() {
		f.Name = path.Join(top, f.Name)
		if !selects(d.within, f) || d.within.LeavesOut(f.Name, f.IsDir) {
			continue
		}
		if f.Omitted && (len(p.sparse) == 0 || !strings.HasPrefix(f.Name, p.sparse[len(p.sparse)-1]+"/")) {
			p.sparse = append(p.sparse, d.highestAbsent(f.Name))
		}
		if !slices.Contains(placeholders, path.Base(f.Name)) {
			p.output = slices.DeleteFunc(p.output, func(pattern *filter.Filter) bool { return selects(pattern, f) })
		}
	}
	return p, nil
}

// selects reports whether patterns select a file, or may select files in a directory.
func selects(patterns *filter.Filter, f git.File) bool {
	if f.IsDir {
		return !patterns.SkipsDir(f.Name) && !patterns.ExcludesAllIn(f.Name)
	}
	return patterns.Takes(f.Name)
}

// eachInclude returns one filter for each include pattern, or one that selects everything if there is none.
func eachInclude(all *filter.Filter) (each []*filter.Filter) {
	include, _ := all.Patterns()
	if len(include) == 0 {
		return []*filter.Filter{{}}
	}
	for _, pattern := range include {
		if one, err := filter.New([]string{pattern}, nil); err == nil { // it was valid before
			each = append(each, one)
		}
	}
	return each
}

// highestAbsent returns the first directory on the way to a missing file that does not exist either, or else the file.
func (d Dir) highestAbsent(name string) string {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if _, err := d.Lstat(dir); err == nil {
			break
		}
		name = dir
	}
	return name
}

func (p *checkoutPart) relative(name string) string { return strings.TrimPrefix(name, p.top+"/") }

// mayHaveOutput reports whether a pattern for build output selects a file, or may select files in a directory.
func (p *checkoutPart) mayHaveOutput(f git.File) bool {
	return slices.ContainsFunc(p.output, func(pattern *filter.Filter) bool { return selects(pattern, f) })
}

// refusesDir reports whether git ignores all of a directory, and no pattern asks for build output there. The receiver may be nil.
func (p *checkoutPart) refusesDir(dir string) bool {
	return p != nil && p.strict && p.git.Ignores(p.relative(dir), true) && !p.mayHaveOutput(git.File{Name: dir, IsDir: true})
}

// ignoredAt returns the name under which to report a selected file that is no part of the commit, or "" for any other file.
// Of a link that leads to a directory, pass the link. The receiver may be nil.
func (p *checkoutPart) ignoredAt(within *filter.Filter, f git.File) string {
	if p == nil || !p.strict || !p.git.Ignores(p.relative(f.Name), false) {
		return ""
	}
	if !selects(within, f) || p.mayHaveOutput(f) || within.NamesFile(f.Name) || within.LeavesOut(f.Name, f.IsDir) {
		return ""
	}
	name := f.Name
	for dir := path.Dir(name); dir != p.top && p.refusesDir(dir); dir = path.Dir(dir) {
		name = dir
	}
	return name
}

// isLeftover reports whether git knows that the commit has nothing in an empty directory. The receiver may be nil.
func (p *checkoutPart) isLeftover(dir string) bool {
	return p != nil && p.strict && dir != p.top && !p.git.Tracks(p.relative(dir)) && !p.mayHaveOutput(git.File{Name: dir, IsDir: true})
}
