package git

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"

	"github.com/go-git/go-git/v6/plumbing/format/config"
)

// setting returns a setting of the section "core", from the repository, the user or the system.
func (in *Checkout) setting(name string) string {
	return cmp.Or(in.config.Section("core").Option(name), in.userConfig().Section("core").Option(name))
}

// readUserConfig returns the settings that apply to all repositories.
func readUserConfig() *config.Config {
	files := []string{filepath.Join(userDir(), "config"), filepath.Join(os.Getenv("HOME"), ".gitconfig")}
	if name, isSet := os.LookupEnv("GIT_CONFIG_GLOBAL"); isSet {
		files = []string{name}
	}
	all := config.New()
	readConfig(all, cmp.Or(os.Getenv("GIT_CONFIG_SYSTEM"), "/etc/gitconfig"), 0)
	for _, name := range files {
		readConfig(all, name, 0)
	}
	return all
}

// userDir returns the directory of the user's files for git.
func userDir() string {
	return filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(os.Getenv("HOME"), ".config")), "git")
}

// readConfig adds the settings of a file, and of those that it includes without a condition. It takes what it can read.
func readConfig(into *config.Config, name string, depth int) {
	text, err := readRegular(name)
	if err != nil || depth > maxNesting {
		return
	}
	_ = config.NewDecoder(bytes.NewReader(text)).Decode(into) // the settings before a bad line stay
	included := into.Section("include").OptionAll("path")
	into.RemoveSection("include")
	for _, other := range included {
		readConfig(into, from(filepath.Dir(name), other), depth+1)
	}
}
