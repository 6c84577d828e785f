package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/usertext"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
	"syncagent/sync/wave"
)

// MirrorConfig is one directory that is kept equal to a prefix. The comments name the defaults of empty fields.
type MirrorConfig struct {
	// for logs and status; default: the prefix
	Name string `yaml:"name" example:"certs"`
	// the part of the store to mirror
	Prefix string `yaml:"prefix" required:"true" example:"/certs"`
	// the directory for the files
	Dir string `yaml:"dir" required:"true" path:"true" example:"/etc/ssl/synced"`
	// pull: the directory follows the store; push: the store follows it; both
	Mode string `yaml:"mode" default:"pull" oneof:"pull push both" flag:"<MODE> pull: DIR follows PREFIX; push: PREFIX follows DIR; or both"`
	// mode of files whose value has none, and the limit for all others; default: 0644, and no limit
	FileMode FileMode `yaml:"file_mode" example:"'0640'" flag:"permission <MODE> of files whose value has none, and the limit for all others"`
	// push and both: store the modes of files, such as the x bit; false: only private ones
	PreserveMode bool `yaml:"preserve_mode" default:"true" flag:"with push and both: store the modes of files; if false, only private ones"`
	// both: save an edit that loses a conflict as a separate file
	ConflictCopy bool `yaml:"conflict_copy" modes:"both" example:"true" flag:"with both: keep a copy of an edit that loses a conflict"`
	// push and both: publish these files while they are open for writing, for daemons that never close them
	AlwaysOpen []string `yaml:"always_open" is:"pattern" modes:"push both" example:"['*.log']" flag:"with push and both: publish what matches <PATTERN> while it is open for writing; may be repeated"`
	// default: the user and group that the agent runs as
	Owner string `yaml:"owner" is:"user" example:"root" flag:"<USER> who owns the files"`
	Group string `yaml:"group" is:"group" example:"ssl-cert" flag:"<GROUP> of the files"`
	// mirror only these files; a pattern without a slash matches in any directory
	Include []string `yaml:"include" is:"pattern" example:"['*.pem', 'web/**']" flag:"mirror only what matches <PATTERN>; may be repeated"`
	// ignore these files and directories; overrides include
	Exclude []string `yaml:"exclude" is:"pattern" example:"['*.bak']" flag:"leave out what matches <PATTERN>; may be repeated"`
	// local edits: restore (revert them), keep (until the value changes) or report;
	// with push, it applies to other writers' changes in the store, and the default is report
	Drift string `yaml:"drift" modes:"pull push" tolerated:"flags" oneof:"restore keep report" example:"restore" flag:"<ACTION> for local changes: restore (default), keep or report"`
	// pull: replace all files atomically, through symbolic links (docs/mirror-files.md);
	// default: files, which are renamed one after the other
	Swap string `yaml:"swap" modes:"pull" why:"only with mode pull" unset:"files" oneof:"files directory" example:"directory" flag:"<UNIT> that a change replaces atomically: files (one by one) or directory"`
	// removing a larger share of the files at once (and more than 20) needs `syncagent mirror confirm`
	MaxDelete Share `yaml:"max_delete" example:"50%" flag:"<PART> of the files that may be removed at once, such as 0.2 or 20%; 1 means all"`
	// false: a service keeps the files of renewed public values after their expiry, while its agent is down
	StrictExpiry Choice `yaml:"strict_expiry" modes:"pull both" example:"true" flag:"remove the files of expired values even while the agent is down; with =false, renewed public values stay until it answers"`
	ChangeConfig `yaml:",inline"`
	// JSON files {"path", "command"}: what to run after a change
	TriggersDir string `yaml:"triggers_dir" path:"true" example:"/etc/syncagent/triggers.d" flag:"<DIR> of JSON files with commands to run after a change"`
	// change nothing and run no command; to continue, remove this and run `syncagent reload`
	Paused bool `yaml:"paused" no_service:"a service cannot be paused: leave it out, and its files stay" example:"true"`
}

// ChangeConfig says how a change of files goes live: what is run around it, and when. Mirrors and templates have these settings.
type ChangeConfig struct {
	// run before a change goes live; if it fails the old files stay
	Check []string `yaml:"check" is:"command" modes:"pull both" example:"[nginx, -t]" flag:"shell <COMMAND> that checks a change before it goes live"`
	// run the check only with the files in place, and roll them back if it fails; each retry does so again
	CheckInPlace bool `yaml:"check_in_place" needs:"check" why:"to run" example:"true" flag:"put the files in place for --check, and roll them back if it fails"`
	// run after a change is live; default: nothing. A plain string is run by the shell
	OnChange []string `yaml:"on_change" is:"command" modes:"pull both" example:"[systemctl, reload-or-restart, nginx]" flag:"shell <COMMAND> that runs after a change"`
	// restore the old files if on_change fails
	Rollback bool `yaml:"rollback" needs:"on_change probe" why:"whose failure could be seen" example:"true" flag:"restore the old files if --on-change fails"`
	// health check, run every second after on_change; it must keep passing for hold, or the change is rolled back
	Probe []string `yaml:"probe" is:"command" modes:"pull both" example:"[curl, -fsS, 'http://localhost/']" flag:"health check: a shell <COMMAND> that must keep passing for --hold, or the change is rolled back"`
	// time limit for check, on_change and each run of probe
	Timeout Duration `yaml:"timeout" is:"timeout" example:"30s" flag:"time limit <D> for --check, --on-change and each run of --probe"`
	// delay commands until the changes pause (not with rollback); files are not delayed
	Debounce DebounceConfig `yaml:"debounce" conflicts:"rollback" why:"which runs on_change at once; only triggers wait" tolerated:"file services" example:"{min: 100ms, max: 2s}" flag:"run commands when nothing changed for <MIN[:MAX]>, at the latest MAX after a change (default 100ms:2s)"`
	// maximum random delay (jitter) of commands, so that hosts do not all restart an application together
	Splay Duration `yaml:"splay" is:"splay" conflicts:"rollback" why:"which runs on_change at once" example:"30s" flag:"delay commands by a random time of up to <D>, different on each host"`
	// canary deploy: a change goes to one host first, then a tenth, then all (docs/rollouts.md); default: all at once
	Waves []string `yaml:"waves" is:"waves" modes:"pull both" tolerated:"flags" example:"[1, 10%, all]" flag:"deploy each change in steps such as <1,10%,all>: one canary host, a tenth, then the rest (default: all)"`
	// how long a wave must run without errors before the next one starts, and how long the probe must pass
	Hold Duration `yaml:"hold" example:"10s" flag:"time <D> for which a wave must run without errors before the next starts, and --probe must pass (default 10s)"`
	// with waves: let --wait and `hosts PATH` show the output of a command that failed here; it may contain secrets
	ShareOutput bool `yaml:"share_output" needs:"waves" why:"setting, so no other host asks for the output" tolerated:"file flags services" example:"true" flag:"with --waves, let --wait and hosts PATH show the output of the command that refused a change"`
	// the hosts that name this prefix run their commands one at a time, and only while all of them answer (docs/restart-lock.md)
	RestartLock string `yaml:"restart_lock" is:"lock" modes:"pull both" example:"/locks/etcd" flag:"run commands one host at a time, among the hosts that name this <PREFIX>"`
}

// DebounceConfig delays commands: they start when nothing changed for Min, but at the latest Max after the first change.
type DebounceConfig struct {
	Min Duration `yaml:"min"`
	Max Duration `yaml:"max"`
}

// TriggerConfig is a command that runs after mirrored files changed.
type TriggerConfig struct {
	// identifies the trigger across restarts; default: the path
	Name string `yaml:"name" example:"nginx"`
	// runs when this path or one below it changed on disk
	Path string `yaml:"path" required:"true" example:"/certs/web"`
	// the program and its arguments; a plain string is run by the shell
	Command []string `yaml:"command" required:"true" is:"command" example:"[systemctl, reload-or-restart, nginx]"`
	// time limit, after which the command and its children are killed
	Timeout Duration `yaml:"timeout" is:"timeout" example:"30s"`
	// wait until nothing has changed for min, at most for max; default: the mirror's
	Debounce DebounceConfig `yaml:"debounce" example:"{min: 100ms, max: 2s}"`
	// maximum random delay after that; default: the mirror's
	Splay Duration `yaml:"splay" is:"splay" example:"30s"`
	// added to the agent's environment
	Env []string `yaml:"env" example:"['MODE=fast']"`
	// a name or number in /etc/passwd; for a user from LDAP or SSSD, begin the command with `runuser -u NAME --` instead.
	// Default: the user that the agent runs as
	User string `yaml:"user" is:"user" example:"nginx"`
	// how often to retry a failed command, with backoff: a number or forever
	Retries Retries `yaml:"retries" example:"forever"`
	// true: changed paths end in NUL bytes
	Null bool `yaml:"null" example:"false"`
}

// Share is a part of a whole, written as "0.5" or "50%". Zero means that none was given.
type Share float64

// UnmarshalText reads a number above 0 up to 1, or a percentage.
func (s *Share) UnmarshalText(b []byte) error {
	text, percent := strings.CutSuffix(string(b), "%")
	v, err := strconv.ParseFloat(text, 64)
	if percent {
		v /= 100
	}
	if err != nil || !(v > 0 && v <= 1) {
		return fmt.Errorf("want a part such as 0.5 or 50%%, above 0 and at most 1, not %q", b)
	}
	*s = Share(v)
	return nil
}

// MarshalText writes the number, or nothing for none given.
func (s Share) MarshalText() ([]byte, error) {
	if s == 0 {
		return nil, nil
	}
	return strconv.AppendFloat(nil, float64(s), 'g', -1, 64), nil
}

// Choice is a setting that is true, false, or left out. Leaving it out means something else than either word.
type Choice int

// The values of a Choice.
const (
	Unset Choice = iota
	True
	False
)

// UnmarshalText reads the words that other settings take for true and false, or nothing for Unset.
func (c *Choice) UnmarshalText(b []byte) error {
	if len(b) == 0 {
		*c = Unset
		return nil
	}
	is, err := strconv.ParseBool(string(b))
	if err != nil {
		return fmt.Errorf("want true or false, not %q", b)
	}
	*c = False
	if is {
		*c = True
	}
	return nil
}

// MarshalText writes what UnmarshalText reads.
func (c Choice) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

func (c Choice) String() string { return [...]string{Unset: "", True: "true", False: "false"}[c] }

// Retries says how often a failed command is repeated, written as a number or "forever". The zero value is forever; else
// it is the number of attempts in all.
type Retries int

// UnmarshalText reads a number from 0 on, or "forever".
func (r *Retries) UnmarshalText(b []byte) error {
	if string(b) == "forever" {
		*r = 0
		return nil
	}
	n, err := strconv.ParseUint(string(b), 10, 31)
	if err != nil || n == math.MaxInt32 {
		return fmt.Errorf("want a number of retries or forever, not %q", b)
	}
	*r = Retries(n + 1)
	return nil
}

// MarshalText writes what UnmarshalText reads.
func (r Retries) MarshalText() ([]byte, error) {
	if r <= 0 {
		return []byte("forever"), nil
	}
	return strconv.AppendInt(nil, int64(r)-1, 10), nil
}

func (c *Config) checkMirrors(k *check, names map[string]string) {
	var dirs mirror.Dirs
	k.triggers = c.Triggers
	for i, m := range c.Mirrors {
		key := fmt.Sprintf("mirrors[%d]", i)
		if m.Prefix != "" {
			k.prefix(key+".prefix", m.Prefix)
		}
		if m.Dir != "" {
			c.checkDir(k, key, m.Dir)
			c.checkOverlap(k, i, &dirs)
		}
		if m.TriggersDir != "" && m.Dir != "" && below(m.TriggersDir, m.Dir) {
			k.add(key+".triggers_dir", "%s lies in the mirrored directory, so that the store could say what is run here", m.TriggersDir)
		}
		m.check(k, key)
		k.name(names, key, m.Title())
	}
}

// checkDir checks the directory of a mirror.
func (c *Config) checkDir(k *check, key, dir string) {
	if c.DataDir != "" && overlap(dir, c.DataDir) {
		k.add(key+".dir", "%s and data_dir overlap", dir)
	} else if c.File != "" && below(filepath.Dir(c.File), dir) {
		k.add(key+".dir", "%s holds the configuration and the identity", dir)
	}
}

// checkOverlap reports a config error if the directory of mirror i overlaps one in others, and otherwise adds it to them.
//
// It skips a group definition whose dir and prefix end in the same name. That may be a single file, which is allowed inside another
// mirror. Only the store can tell a file from a directory, so package services checks such definitions.
func (c *Config) checkOverlap(k *check, i int, others *mirror.Dirs) {
	key, dir := fmt.Sprintf("mirrors[%d]", i), c.Mirrors[i].Dir
	if k.from == fromServices && filepath.Base(dir) == filepath.Base(c.Mirrors[i].Prefix) {
		return
	}
	if other := others.Overlap(filepath.Clean(dir)); other != "" {
		k.add(key+".dir", "%s overlaps %s.dir", dir, other)
	} else {
		others.Add(filepath.Clean(dir), key)
	}
}

// OwnFiles lists the files and folders of the agent's own that no mirror may hold, or lie in.
func (c *Config) OwnFiles() []string {
	own := []string{c.DataDir, c.File, c.IdentityFile(), c.AdminKeyFile(), c.InvitationFile(), c.InvitationPath, c.API.Socket}
	return slices.DeleteFunc(own, func(path string) bool { return path == "" })
}

// Title is the mirror's name, or its prefix.
func (m *MirrorConfig) Title() string { return cmp.Or(m.Name, m.Prefix) }

// check looks at what the mirror does, wherever it lies. Earlier releases took a prefix with a pattern, below which there is nothing to
// pull: such a mirror stays off.
func (m *MirrorConfig) check(k *check, key string) {
	if m.Mode == string(mirror.ModePull) {
		k.missing(key+".prefix", usertext.CheckPath(m.Prefix))
	}
	k.rules(reflect.ValueOf(*m), key)
}

// Faults returns what is wrong with the settings. Each key begins with a dot.
func (c *ChangeConfig) Faults() Faults {
	var k check
	k.rules(reflect.ValueOf(*c), "")
	for i := range k.faults {
		k.faults[i].Key = "." + k.faults[i].Key
	}
	return k.faults
}

// maxHold is the longest that a host waits before the next one takes a change.
const maxHold = time.Hour

// CheckWaves returns an error if waves, hold and splay of a mirror or template do not fit together.
func CheckWaves(steps []string, hold, splay time.Duration) error {
	switch {
	case hold < 0 || hold > maxHold:
		return fmt.Errorf("hold %s: want at most %s", Duration(hold), Duration(maxHold))
	case hold > 0 && len(steps) == 0:
		return errors.New("hold has no meaning without waves")
	case splay > 0 && len(steps) > 0:
		return errors.New("want waves or splay, not both: with splay the hosts after this one would wait for its delay")
	}
	return wave.Steps(steps).Check()
}

func (c *Config) checkTriggers(k *check) {
	names := map[string]string{}
	for i, t := range c.Triggers {
		key := fmt.Sprintf("triggers[%d]", i)
		prefix, err := record.CleanPrefix(t.Path)
		covers := func(m MirrorConfig) bool { return prefixesOverlap(m.Prefix, prefix) }
		switch {
		case t.Path == "": // the rules say that it is missing
		case err != nil:
			k.add(key+".path", "%v", err)
		case !slices.ContainsFunc(c.Mirrors, covers):
			k.add(key+".path", "no mirror covers %s: triggers run after files changed", prefix)
		}
		k.rules(reflect.ValueOf(t), key)
		for n, e := range t.Env {
			if name, _, ok := strings.Cut(e, "="); !ok || name == "" || strings.ContainsRune(e, 0) {
				k.add(fmt.Sprintf("%s.env[%d]", key, n), "want NAME=VALUE")
			}
		}
		k.name(names, key, t.Title())
		k.missing(key+".path", usertext.CheckPath(t.Path))
	}
}

// prefixesOverlap reports whether one of two prefixes covers the other, on some host.
func prefixesOverlap(a, b string) bool {
	a, err := record.CleanPrefix(a)
	return err == nil && selfpath.Overlap(a, b)
}

// Title is the trigger's name, or its path. It names the trigger over restarts.
func (t *TriggerConfig) Title() string { return cmp.Or(t.Name, t.Path) }

// Closed says why the mirror cannot run on this host at present; empty: it can.
func (m *MirrorConfig) Closed() string {
	var k check
	m.check(&k, "")
	return k.faults.closed()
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
		covers := func(m MirrorConfig) bool { return m.TriggersDir == dir && prefixesOverlap(m.Prefix, s.Path) }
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
