package convert

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/filter"
	"syncagent/internal/text/lazyregexp"
)

// An archive or a checkout of a git repository can be incomplete: a submodule has no files, or a file holds a Git LFS pointer or
// the ciphertext of git-crypt instead of its content. Only file contents tell that here, so it also works without the repository.

// The reasons why such a path is left out.
var (
	ErrSubmodule = errors.New("a git submodule without its files; use a checkout in which you have run " +
		"`git submodule update --init --recursive`, or remove the entry from .gitmodules if you do not need the files")
	ErrEncrypted = errors.New("the ciphertext of git-crypt in place of the file; use a checkout in which you have run `git-crypt unlock`")
)

// ErrAbsentSubmodule is ErrSubmodule without the empty directory that git makes for one. Its .gitmodules may be outdated or part of
// vendored code, or a copy of the checkout may have dropped empty directories.
var ErrAbsentSubmodule = fmt.Errorf("%w", ErrSubmodule)

// gitCryptMagic begins every file that git-crypt has encrypted.
const gitCryptMagic = "\x00GITCRYPT\x00"

// IsEncrypted reports whether a content begins like the ciphertext of git-crypt.
func IsEncrypted(content io.Reader) bool {
	head := make([]byte, len(gitCryptMagic))
	_, err := io.ReadFull(content, head)
	return err == nil && string(head) == gitCryptMagic
}

// gitModules is the file that lists the submodules below its directory.
const gitModules = ".gitmodules"

// maxGitModules is how many bytes of that file are read. It is enough for thousands of submodules.
const maxGitModules = 1 << 20

var (
	// pathSetting matches a line "path = VALUE" in the syntax of git config. Outside of quotes, # and ; begin a comment.
	pathSetting = lazyregexp.New(`(?im)^[ \t]*(?:\[.*\][ \t]*)?path[ \t]*=((?:\\.|"(?:\\.|[^"\\\n])*"|[^"\\#;\n])*)`)
	unquotePath = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\t`, "\t", `\n`, "\n", `"`, "")
)

// submodulesIn returns the paths that the .gitmodules of a directory lists, each joined to that directory.
func submodulesIn(dir string, content []byte) (names []string) {
	for _, match := range pathSetting().FindAllSubmatch(content, -1) {
		name := path.Clean(unquotePath.Replace(string(bytes.TrimSpace(match[1]))))
		if name != "." && filepath.IsLocal(name) {
			names = append(names, path.Join(dir, name))
		}
	}
	return names
}

// readSubmodules is submodulesIn for a directory of a tree. It returns nothing if the file cannot be read.
func readSubmodules(t tree, dir string) []string {
	f, _, err := openRegular(t, path.Join(dir, gitModules))
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // read only

	content, _ := io.ReadAll(io.LimitReader(f, maxGitModules)) // an import that selects the file reports the error
	return submodulesIn(dir, content)
}

// submodulesFromAbove returns the submodules in a directory that its parents list, up to the top of the checkout. The names are
// relative to the directory, so "." means that it is a submodule itself.
func submodulesFromAbove(name string) (names []string) {
	if !filepath.IsAbs(name) {
		working, _ := os.Getwd()    // without it, the name is not found below
		name = working + "/" + name // filepath.Abs would apply .. before the links
	}
	start, err := filepath.EvalSymlinks(name)
	if err != nil { // reading the directory reports it
		return nil
	}
	for dir := start; dir != "/" && !isCheckout(dir); {
		dir = filepath.Dir(dir)
		for _, listed := range readSubmodules(followed(dir), ".") {
			relative, err := filepath.Rel(start, filepath.Join(dir, listed))
			if err == nil && filepath.IsLocal(relative) {
				names = append(names, relative)
			}
		}
	}
	return names
}

func isCheckout(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, ".git"))
	return err == nil
}

// missingSubmodules returns the submodules without files that one directory of a walk lists. The patterns need not select its
// .gitmodules.
func (d Dir) missingSubmodules(dir *walked, entries []fs.DirEntry) (names []string) {
	if dir.parent == nil || dir.isLink { // the walk has not passed the real parents of this directory
		for _, name := range submodulesFromAbove(filepath.Join(d.name, dir.name)) {
			names = append(names, path.Join(dir.name, name))
		}
	}
	if hasEntry(entries, gitModules) {
		names = append(names, readSubmodules(d, dir.name)...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), d.hasFiles)
}

// whyMissing returns the reason for one of missingSubmodules.
func (d Dir) whyMissing(name string) error {
	if _, err := d.Lstat(name); err != nil {
		return ErrAbsentSubmodule
	}
	return ErrSubmodule
}

// hasFiles reports whether a name is a file, or a directory that contains one. It ignores what an import skips by default, such as .git
// and .DS_Store. Anything unreadable counts as a file, because the walk reports it.
func (d Dir) hasFiles(name string) bool {
	entries, err := (&walked{name: name}).read(d)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return filter.LeftOut(e.Name()) == "" && (!e.IsDir() || d.hasFiles(path.Join(name, e.Name())))
	})
}
