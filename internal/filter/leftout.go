package filter

import (
	"path"
	"regexp"
	"strings"
	"sync"
)

// leftOut are the names of files and directories that are not published, as patterns of path.Match. All of them come back
// by themselves, are half of a file, or mean something on one host only.
var leftOut = []string{
	// Version control.
	".git", ".hg", ".svn", ".bzr", ".jj",
	// Swap, lock and backup files of editors and office programs.
	"*~", ".#*", "#*#", ".*.sw[a-p]", ".*.kate-swp", ".~lock.*#", "~$*", "*___jb_???___",
	// Files that are still being written: uploads, downloads, and programs that rename the file when it is complete.
	"*.tmp", "*.part", "*.partial", "*.filepart", "*.crdownload", ".in.*.", ".~tmp~", ".rsync-partial", ".goutputstream-*",
	// What package managers put beside a configuration file.
	"*.dpkg-*", "*.ucf-*", "*.rpmnew", "*.rpmsave", "*.rpmorig", "*.apk-new", "*.pacnew", "*.pacsave",
	// Files of file systems and desktops.
	".nfs[0-9a-f][0-9a-f][0-9a-f][0-9a-f]*", ".fuse_hidden*", "lost+found", ".DS_Store", "._*", "Thumbs.db",
}

// leftOutLiterals has, for each pattern of leftOut, the first text in it that matches only itself. To look for that text takes a
// tenth of the time of path.Match, and nearly no name has it.
var leftOutLiterals = sync.OnceValue(func() (literals []string) {
	for _, p := range leftOut {
		literals = append(literals, strings.FieldsFunc(p, func(c rune) bool { return strings.ContainsRune("*?[", c) })[0])
	}
	return literals
})

// tempEnd finds the temporary names of rsync (.NAME.Ab3dE9) and sed (sedAb3dE9). An ending that reads like a word or a number,
// as in .env.docker, .env.webApp or .env.host01, was chosen by a user.
var tempEnd = sync.OnceValues(func() (name, chosen *regexp.Regexp) {
	return regexp.MustCompile(`^(?:\..+\.|sed)([0-9A-Za-z]{6})$`), regexp.MustCompile(`^(?:(?:[A-Z]?[a-z]+)*|[A-Z]*)[0-9]*$|^[0-9a-z]*$`)
})

// LeftOut finds the first segment of a relative path that is not published by default, such as .git or a temporary file of an editor.
// It returns the path up to that segment, or "" if there is none.
func LeftOut(rel string) string {
	begin := 0
	for end, c := range rel + "/" {
		if c != '/' {
			continue
		}
		if leftOutName(rel[begin:end]) {
			return rel[:end]
		}
		begin = end + 1
	}
	return ""
}

func leftOutName(name string) bool {
	for i, literal := range leftOutLiterals() {
		if !strings.Contains(name, literal) {
			continue
		}
		if ok, _ := path.Match(leftOut[i], name); ok { // the patterns are valid
			return true
		}
	}
	temporary, chosen := tempEnd()
	end := temporary.FindStringSubmatch(name)
	return end != nil && !chosen.MatchString(end[1])
}
