//go:build linux && !client

package services

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// packageDatabases change when a package is installed, also one without a program, such as a module of nginx.
var packageDatabases = []string{"/var/lib/dpkg/status", "/var/lib/rpm/rpmdb.sqlite", "/var/lib/rpm/Packages", "/var/lib/pacman/local"}

// installedSoftware returns a digest that changes when a package is installed, or a program that the commands of these services could
// run. It only decides when a failed trial is repeated in full.
func installedSoftware(all []Definition) string {
	var facts []string
	for _, name := range packageDatabases {
		if info, err := os.Stat(name); err == nil {
			facts = append(facts, fmt.Sprint(name, info.ModTime().UnixNano()))
		}
	}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) { // by names, because a trial may write there, and changes the time
		programs, _ := os.ReadDir(dir) // a directory that is missing has none
		for _, p := range programs {
			facts = append(facts, p.Name())
		}
	}
	separates := func(r rune) bool { return strings.ContainsRune(" \t\n\"',;&|()[]", r) }
	for _, d := range all {
		m := d.AsMirror()
		commands := strings.Join(slices.Concat(m.Check, m.OnChange, m.Probe), " ")
		for word := range strings.FieldsFuncSeq(commands, separates) {
			if filepath.IsAbs(word) {
				_, err := exec.LookPath(word)
				facts = append(facts, fmt.Sprint(word, err == nil))
			}
		}
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(facts, "\n"))))
}
