package git

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v6/plumbing/format/gitignore"
)

const byteOrderMark = "\ufeff"

// matchesIgnore reports whether the ignore files match a name, or a directory above it. Git ignores it only if it is untracked, too.
func (in *Checkout) matchesIgnore(name string, isDir bool) bool {
	return name != "." && in.scope(filepath.Dir(name)).Match(strings.Split(name, "/"), isDir)
}

// scope returns the patterns that apply to the entries of a directory.
func (in *Checkout) scope(dir string) *gitignore.Scope {
	s, seen := in.ignores[dir]
	if seen {
		return s
	}
	file := filepath.Join(in.top, dir, gitignore.IgnoreFile)
	if dir == "." {
		users := from(in.top, cmp.Or(in.setting("excludesFile"), filepath.Join(userDir(), "ignore")))
		s = gitignore.NewScope(readPatterns(nil, users, filepath.Join(in.commonDir, "info", "exclude"), file))
	} else {
		parts := strings.Split(dir, "/")
		own := func() ([]gitignore.Pattern, error) { return readPatterns(parts, file), nil }
		s, _ = in.scope(filepath.Dir(dir)).Descend(parts, own) // only own could fail
	}
	in.ignores[dir] = s
	return s
}

// readPatterns returns the patterns of some ignore files that apply below a directory. Like git, it skips a file that it cannot read.
func readPatterns(dir []string, files ...string) (patterns []gitignore.Pattern) {
	for _, name := range files {
		text, _ := readRegular(name)
		for line := range strings.Lines(strings.TrimPrefix(string(text), byteOrderMark)) {
			line = strings.TrimRight(line, "\r\n")
			if strings.TrimSpace(line) != "" && line[0] != '#' {
				patterns = append(patterns, gitignore.ParsePattern(line, dir))
			}
		}
	}
	return patterns
}
