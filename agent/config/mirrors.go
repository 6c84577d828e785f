package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/placeholder"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/trigger"
)

func (c *Config) checkMirrors(k *check, names map[string]string) {
	var dirs mirror.Dirs
	files := map[string]string{} // the key of each single file and template
	for i := range c.Templates {
		files[filepath.Clean(c.Templates[i].Destination)] = fmt.Sprintf("templates[%d]", i)
	}
	k.triggers = c.Triggers
	for i, m := range c.Mirrors {
		if k.stopped() {
			return
		}
		key := fmt.Sprintf("mirrors[%d]", i)
		switch {
		case m.File != "":
			c.checkFile(k, i, &dirs, files)
		case m.Dir != "":
			c.checkDir(k, key+".dir", m.Dir)
			c.checkOverlap(k, i, &dirs)
		}
		k.entry(&m, key)
		k.name(names, key, m.Title())
		if word := placeholder.OfHost(m.Prefix, selfpath.Word); word != "" && k.from != fromServices { // see batch.CheckPlaceholders for those
			k.warnings = append(k.warnings, Fault{Key: key + ".prefix", Message: word + " is taken literally: only " + selfpath.Word + " is filled in"})
		}
	}
}

// checkDir checks the directory of a mirror.
func (c *Config) checkDir(k *check, key, dir string) {
	if c.DataDir != "" && overlap(dir, c.DataDir) {
		k.add(key, "%s and data_dir overlap", dir)
	} else if c.File != "" && below(filepath.Dir(c.File), dir) {
		k.add(key, "%s holds the configuration and the identity", dir)
	} else if below(dir, ServicesDir) {
		k.add(key, "%s has the settings of services, so that the store could say what is run here", dir)
	}
}

// checkFile checks the single file of mirror i, and adds it to the files, or its directory to dirs if it needs all of that.
func (c *Config) checkFile(k *check, i int, dirs *mirror.Dirs, files map[string]string) {
	m, entry := &c.Mirrors[i], fmt.Sprintf("mirrors[%d]", i)
	key, file := entry+".file", filepath.Clean(m.File)
	if why := c.Taken(file); why != "" {
		k.add(key, "%s %s", m.File, why)
	}
	if other := files[file]; other != "" {
		k.add(key, "%s is also the file of %s", m.File, other)
	}
	files[file] = entry
	if m.CanShare() {
		return
	}
	c.checkDir(k, key, filepath.Dir(file))
	if other := dirs.Overlap(filepath.Dir(file)); other != "" {
		k.add(key, "with this mode or swap it takes all of %s, which overlaps %s", filepath.Dir(file), other)
	} else {
		dirs.Add(filepath.Dir(file), entry)
	}
}

// checkOverlap reports a config error if the directory of mirror i overlaps one in others, and otherwise adds it to them.
//
// It skips a group definition whose dir and prefix end in the same name. That may be a single file, which is allowed inside another
// mirror. Only the store can tell a file from a directory, so package services checks such definitions.
func (c *Config) checkOverlap(k *check, i int, others *mirror.Dirs) {
	key, dir := fmt.Sprintf("mirrors[%d]", i), c.Mirrors[i].Dir
	named, instead := filepath.Base(dir) == filepath.Base(c.Mirrors[i].Prefix), ""
	if named && k.from == fromServices {
		return
	}
	if named {
		instead = "; for a single file, write file in place of dir"
	}
	if other := others.Overlap(filepath.Clean(dir)); other != "" {
		k.add(key+".dir", "%s overlaps %s.dir%s", dir, other, instead)
	} else {
		others.Add(filepath.Clean(dir), key)
	}
}

// OwnFiles lists the files and folders of the agent's own that no mirror may hold, or lie in.
func (c *Config) OwnFiles() []string {
	own := []string{c.DataDir, c.File, c.IdentityFile(), c.AdminKeyFile(), c.InvitationFile(), c.InvitationPath, c.API.Socket}
	if c.File == SystemFile {
		own = append(own, ServicesDir)
	}
	return slices.DeleteFunc(own, func(path string) bool { return path == "" })
}

func (c *Config) checkTriggers(k *check) {
	names := map[string]string{}
	for i, t := range c.Triggers {
		if k.stopped() {
			return
		}
		key := fmt.Sprintf("triggers[%d]", i)
		prefix, err := record.CleanPrefix(t.Path)
		covers := func(m MirrorConfig) bool { return spec.PrefixesOverlap(m.Prefix, prefix) }
		if t.Path != "" && err == nil && !slices.ContainsFunc(c.Mirrors, covers) {
			k.add(key+".path", "no mirror covers %s: triggers run after files changed", prefix)
		}
		k.entry(&t, key)
		k.name(names, key, t.Title())
	}
}

// CheckTriggerFiles returns an error that names the files in directories of triggers that cannot be used.
func (c *Config) CheckTriggerFiles() error { return c.triggerFaults().Err(c.File) }

// TriggerFiles are the triggers of a directory, and what is wrong with others.
type TriggerFiles struct {
	Specs []trigger.Spec
	Err   error
}

// TriggerFiles reads all directories of triggers.
func (c *Config) TriggerFiles() map[string]TriggerFiles {
	read := map[string]TriggerFiles{}
	for _, dir := range c.TriggerDirs() {
		specs, err := c.LoadTriggers(dir)
		read[dir] = TriggerFiles{specs, err}
	}
	return read
}

// TriggerDirs lists the directories of triggers, which many mirrors may share.
func (c *Config) TriggerDirs() (dirs []string) {
	for i := range c.Mirrors {
		if dir := c.Mirrors[i].TriggersDir; dir != "" && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// LoadTriggers reads a directory of triggers, which several mirrors may share. One whose path none of them covers is an error,
// as it would never run.
func (c *Config) LoadTriggers(dir string) ([]trigger.Spec, error) {
	specs, err := trigger.Load(dir)
	errs := []error{err}
	specs = slices.DeleteFunc(specs, func(s trigger.Spec) bool {
		covers := func(m MirrorConfig) bool { return m.TriggersDir == dir && spec.PrefixesOverlap(m.Prefix, s.Path) }
		if slices.ContainsFunc(c.Mirrors, covers) {
			return false
		}
		errs = append(errs, fmt.Errorf("read trigger %s: no mirror with this triggers_dir covers %s, so it would never run", filepath.Join(dir, s.Name), s.Path))
		return true
	})
	return specs, errors.Join(errs...)
}

func (c *Config) triggerFaults() Faults {
	var k check
	files := c.TriggerFiles()
	for _, dir := range c.TriggerDirs() {
		if err := files[dir].Err; err != nil {
			i := slices.IndexFunc(c.Mirrors, func(m MirrorConfig) bool { return m.TriggersDir == dir }) // one report is enough
			for fault := range strings.SplitSeq(err.Error(), "\n") {
				k.add(fmt.Sprintf("mirrors[%d].triggers_dir", i), "%s", fault)
			}
		}
	}
	return k.faults
}
