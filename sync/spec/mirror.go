package spec

import (
	"cmp"
	"path"
	"path/filepath"

	"syncagent/internal/record"
	"syncagent/internal/text/usertext"
)

// The modes of a mirror.
const (
	Pull = "pull"
	Push = "push"
	Both = "both"
)

// Mirror is a directory that is kept equal to a prefix, or a file to a value. The comments name the defaults of empty fields.
type Mirror struct {
	// for logs and status; default: the prefix
	Name string `yaml:"name" example:"certs"`
	// the part of the store to mirror
	Prefix string `yaml:"prefix" required:"true" example:"/certs"`
	// the directory for the files
	Dir string `yaml:"dir" path:"true" example:"/etc/ssl/synced"`
	// in place of dir: the file for the single value at prefix; it has the name of that value
	File string `yaml:"file" path:"true" conflicts:"include" why:"which selects files of a directory" example:"/etc/hosts"`
	// pull: the directory follows the store; push: the store follows it; both
	Mode string `yaml:"mode" default:"pull" oneof:"pull push both" group:"the direction" quiet:"false" flag:"<MODE> pull: DIR follows PREFIX; push: PREFIX follows DIR; or both"`
	// mode of files whose value has none, and the limit for all others; default: 0644, and no limit
	FileMode FileMode `yaml:"file_mode" example:"'0640'" group:"files" quiet:"false" flag:"permission <MODE> of files whose value has none, and the limit for all others"`
	// push and both: store the modes of files, such as the x bit; false: only private ones
	PreserveMode bool `yaml:"preserve_mode" default:"true" group:"the direction" quiet:"true" flag:"with push and both: store the modes of files; if false, only private ones"`
	// both: save an edit that loses a conflict as a separate file
	ConflictCopy bool `yaml:"conflict_copy" modes:"both" example:"true" group:"the direction" quiet:"true" flag:"with both: keep a copy of an edit that loses a conflict"`
	// push and both: publish these files while they are open for writing, for daemons that never close them
	AlwaysOpen []string `yaml:"always_open" is:"pattern" modes:"push both" example:"['*.log']" group:"the direction" quiet:"true" flag:"with push and both: publish what matches <PATTERN> while it is open for writing; may be repeated"`
	// default: the user and group that the agent runs as
	Owner string `yaml:"owner" is:"user" example:"root" group:"files" quiet:"false" flag:"<USER> who owns the files"`
	Group string `yaml:"group" is:"group" example:"ssl-cert" group:"files" quiet:"false" flag:"<GROUP> of the files"`
	// mirror only these files; a pattern without a slash matches in any directory
	Include []string `yaml:"include" is:"pattern" example:"['*.pem', 'web/**']" group:"files" quiet:"false" flag:"mirror only what matches <PATTERN>; may be repeated"`
	// ignore these files and directories; overrides include
	Exclude []string `yaml:"exclude" is:"pattern" example:"['*.bak']" group:"files" quiet:"false" flag:"leave out what matches <PATTERN>; may be repeated"`
	// local edits: restore (revert them), keep (until the value changes) or report;
	// with push, it applies to other writers' changes in the store, and the default is report
	Drift string `yaml:"drift" modes:"pull push" tolerated:"true" oneof:"restore keep report" example:"restore" group:"the direction" quiet:"false" flag:"<ACTION> for local changes: restore (default), keep or report"`
	// pull: replace all files atomically, through symbolic links (docs/mirrors.md);
	// default: files, which are renamed one after the other
	Swap string `yaml:"swap" modes:"pull" why:"only with mode pull" unset:"files" oneof:"files directory" example:"directory" group:"files" quiet:"false" flag:"<UNIT> that a change replaces atomically: files (one by one) or directory"`
	// removing a larger share of the files at once (and more than 20) needs `syncagent mirror confirm`
	MaxDelete Share `yaml:"max_delete" example:"50%" group:"files" quiet:"true" flag:"<PART> of the files that may be removed at once, such as 0.2 or 20%; 1 means all"`
	// false: a service keeps the files of renewed public values after their expiry, while its agent is down
	StrictExpiry Choice `yaml:"strict_expiry" modes:"pull both" example:"true" group:"files" quiet:"true" flag:"remove the files of expired values even while the agent is down; with =false, renewed public values stay until it answers"`
	ChangeConfig `yaml:",inline"`
	// JSON files {"path", "command"}: what to run after a change
	TriggersDir string `yaml:"triggers_dir" path:"true" example:"/etc/syncagent/triggers.d" group:"commands" quiet:"false" flag:"<DIR> of JSON files with commands to run after a change"`
	// change nothing and run no command; to continue, remove this and run `syncagent reload`
	Paused bool `yaml:"paused" example:"true"`
}

// NewMirror returns a mirror with the defaults of its settings.
func NewMirror() (m Mirror) {
	setDefaults(&m)
	return m
}

// Title is the mirror's name, or its prefix.
func (m *Mirror) Title() string { return cmp.Or(m.Name, m.Prefix) }

// Target returns the directory or the file.
func (m *Mirror) Target() string { return cmp.Or(m.File, m.Dir) }

// SetTarget changes the one of the two that the mirror has.
func (m *Mirror) SetTarget(to string) {
	if m.File != "" {
		m.File = to
	} else {
		m.Dir = to
	}
}

// CanShare reports whether a single file with these settings can share its directory with other mirrors.
func (m *Mirror) CanShare() bool { return m.Mode == Pull && m.Swap != "directory" }

// check looks at what no tag says.
func (m *Mirror) check(k *checker) {
	if m.Prefix != "" {
		k.note(Refuses, "prefix", CheckPrefix(m.Prefix))
	}
	switch name := path.Base(m.Prefix); {
	case m.Target() == "":
		k.refuse("dir", "missing")
	case m.File == "" || m.Prefix == "":
	case m.Dir != "":
		k.refuse("file", "want dir or file, not both")
	case name == "/":
		k.refuse("file", "want a prefix that is the path of one value")
	case filepath.Base(m.File) != name:
		k.refuse("file", "a file has the name of its value: want %s", filepath.Join(filepath.Dir(m.File), name))
	}
	if m.Mode == Pull { // earlier releases took a prefix with a pattern, below which there is nothing to pull
		k.note(Closes, "prefix", usertext.CheckPath(m.Prefix))
	}
	if m.TriggersDir != "" && m.Dir != "" && record.Covers(filepath.Clean(m.Dir), filepath.Clean(m.TriggersDir)) {
		k.refuse("triggers_dir", "%s lies in the mirrored directory, so that the store could say what is run here", m.TriggersDir)
	}
}
