package journal

import (
	"encoding/base64"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Record is one line of the journal. The outcome of Staged is Done in the same record, or else the next Done. If a crash came
// before that, recovery writes the outcome.
type Record struct {
	Mirror  *Header   `json:"mirror,omitempty"` // first line
	Made    []string  `json:"made,omitempty"`   // directories, before they are made
	Staged  []File    `json:"staged,omitempty"` // before the renames
	Done    *Outcome  `json:"done,omitempty"`   // after renames and removals
	Held    []string  `json:"held,omitempty"`   // files whose removal waits for somebody to agree
	Freed   []string  `json:"freed,omitempty"`  // those that are not to be removed any more
	Ran     *Ran      `json:"ran,omitempty"`    // a trigger has seen all up to here
	Swap    *Swap     `json:"swap,omitempty"`   // before another generation goes live, with what is staged in it
	Undo    []Undo    `json:"trial,omitempty"`  // before anything of a change that may be rolled back
	Live    bool      `json:"live,omitempty"`   // all of it is in place
	Back    bool      `json:"back,omitempty"`   // it has to be rolled back
	Decided bool      `json:"tried,omitempty"`  // it stays, or its rollback is complete
	Mounts  *[]string `json:"mounts,omitempty"` // all mount points below the root, when they change

	Refused *absent            `json:"refused,omitempty"` // when it changes
	Stop    *Stop              `json:"stop,omitempty"`    // when it changes
	Blind   *Blind             `json:"blind,omitempty"`   // only earlier releases write any but the zero value
	Fill    *Fill              `json:"fill,omitempty"`    // before and after the first fill
	GaveUp  map[string]Failure `json:"gave_up,omitempty"` // rewritten journal: by trigger
	Good    []goodFile         `json:"good,omitempty"`    // rewritten journal: where the last good state differs from the bases
	Base    []File             `json:"base,omitempty"`    // rewritten journal: files
	Due     []DueMark          `json:"due,omitempty"`     // runs that are owed; rewritten journal: all changes that triggers have not seen

	Inherited map[string]string `json:"inherited,omitempty"` // directories, after they are made; see Journal.Inherited

	Removed map[string]plan.Kept `json:"removed,omitempty"` // rewritten journal: see Journal.Kept

	Rollouts *[]rolloutFile `json:"rollouts,omitempty"` // all paths that rollouts have changed, when they change

	Notes notes `json:"notes,omitempty"` // those that change; rewritten journal: all

	ID       string             `json:"id,omitempty"`       // once: see Summary.ID
	End      *StepEnd           `json:"end,omitempty"`      // after the last outcome of a step that has several
	Tried    *Ran               `json:"attempt,omitempty"`  // see Journal.Tried
	Verdicts []progress.Verdict `json:"verdicts,omitempty"` // the journal adds them
	Change   *change            `json:"change,omitempty"`   // rewritten journal: one that is still needed
	Resume   *resumption        `json:"resume,omitempty"`   // rewritten journal: last line
}

// Header identifies the mirror and its directory.
type Header struct {
	Format int    `json:"format"`
	ID     string `json:"id"`
	Prefix string `json:"prefix"`
	Dir    string `json:"dir"`
	Mount  string `json:"mount,omitempty"` // where the file system of the directory was mounted
	Real   string `json:"real,omitempty"`  // where the links in its path led
	Inode  uint64 `json:"inode,omitempty"`
	// The names of owner and group, if they are not given as numbers, and the numbers that the files have.
	User  string `json:"user,omitempty"`
	UID   int    `json:"uid,omitempty"`
	Group string `json:"group,omitempty"`
	GID   int    `json:"gid,omitempty"`
}

// File is a path with its base, as the journal stores them.
type File struct {
	Path    string     `json:"path"`
	Temp    string     `json:"temp,omitempty"` // a name beside Path, or a path with a slash; empty: the file was found in place
	Version string     `json:"version"`
	Hash    string     `json:"hash"`
	Size    int64      `json:"size"`
	Mode    uint16     `json:"mode,omitempty"`    // of the file, if it is private or the mirror pushes
	Forced  *[3]uint32 `json:"forced,omitempty"`  // mode, owner and group, if the file system did not keep the desired ones
	Expires int64      `json:"expires,omitempty"` // Unix milliseconds
	MadeOf  string     `json:"made_of,omitempty"` // the values in the text of a template
	Left    *string    `json:"left,omitempty"`    // see plan.Base
	Kept    plan.Kept  `json:"keeps,omitzero"`
	Found   *int64     `json:"found,omitempty"` // Unix nanoseconds
}

// Undo says how to roll back one path of a change.
type Undo struct {
	Path  string `json:"path"`
	Saved bool   `json:"kept,omitempty"` // the path had a file, which is in the backup
	Old   *File  `json:"old,omitempty"`  // the base before the change
}

// Swap names the generation that is live from now on; without one the files are in the root.
type Swap struct {
	Dir  string `json:"dir,omitempty"`
	Was  string `json:"was,omitempty"`
	Gone []Gone `json:"gone,omitempty"` // what is not in it any more
}

// Outcome says what became of the staged files before it, and what else changed.
type Outcome struct {
	Seq    uint64   `json:"seq"`
	Failed []string `json:"failed,omitempty"` // staged, but not in place
	Gone   []Gone   `json:"gone,omitempty"`   // removed, or found missing
	Unmade []string `json:"unmade,omitempty"` // directories that are no longer ours
	Due    []string `json:"due,omitempty"`    // triggers that have to see all this
	More   bool     `json:"more,omitempty"`   // the change continues until a StepEnd
}

// Gone is a path that has no base any more, with the write that removed it.
type Gone struct {
	Path  string `json:"path"`
	Write string `json:"write,omitempty"`
}

// Ran says that a trigger has seen all changes up to Seq.
type Ran struct {
	Trigger string `json:"trigger"`
	Seq     uint64 `json:"seq"`
	Failed  string `json:"failed,omitempty"`  // why the run failed, if it was the last attempt
	Dropped bool   `json:"dropped,omitempty"` // nothing has run: the trigger does not exist any more
}

// DueMark is a change that a trigger has to see.
type DueMark struct {
	Trigger string `json:"trigger"`
	Path    string `json:"path"`
	Seq     uint64 `json:"seq"`
	Write   string `json:"write,omitempty"`
}

// NewFile returns the record of a file that is staged at temp; "" if it is in place.
func NewFile(path, temp string, b plan.Base) File {
	temp = strings.TrimPrefix(temp, layout.Parent(path)+"/")
	f := File{
		Path: path, Temp: temp, Version: b.Version.String(), Hash: base64.RawURLEncoding.EncodeToString(b.Hash[:]), Size: b.Size,
		Mode: uint16(b.Mode), MadeOf: b.MadeOf, Kept: b.Kept,
	}
	if !b.Found.IsZero() {
		f.Found = new(b.Found.UnixNano())
	}
	if !b.Expires.IsZero() {
		f.Expires = b.Expires.UnixMilli()
	}
	if b.Left != nil {
		f.Left = new(b.Left.String())
	}
	if b.Forced.Valid {
		f.Forced = &[3]uint32{uint32(b.Forced.Mode), b.Forced.UID, b.Forced.GID}
	}
	return f
}

// TempPath returns the path of the staged file; "" if it was found in place.
func (f File) TempPath() string {
	if f.Temp == "" || strings.Contains(f.Temp, "/") {
		return f.Temp
	}
	return layout.Join(layout.Parent(f.Path), f.Temp)
}

// Base decodes the base.
func (f File) Base() (b plan.Base, err error) {
	b.Version, _, err = record.ParseVersion(f.Version)
	if err != nil {
		return b, err
	}
	h, err := base64.RawURLEncoding.DecodeString(f.Hash)
	if err != nil || len(h) != len(b.Hash) {
		return b, fmt.Errorf("bad hash of %s", f.Path)
	}
	copy(b.Hash[:], h)
	b.Size, b.Mode, b.MadeOf = f.Size, fs.FileMode(f.Mode), f.MadeOf
	b.Kept = f.Kept
	if f.Found != nil {
		b.Found = time.Unix(0, *f.Found)
	}
	if f.Expires != 0 {
		b.Expires = time.UnixMilli(f.Expires)
	}
	if f.Left != nil {
		left, _, err := record.ParseVersion(*f.Left)
		if err != nil {
			return b, err
		}
		b.Left = &left
	}
	if f.Forced != nil {
		b.Forced = plan.Attrs{Valid: true, Mode: fs.FileMode(f.Forced[0]), UID: f.Forced[1], GID: f.Forced[2]}
	}
	return b, nil
}

// Blind says that a release up to 0.7.0 has put files in place that their check could not see. The zero value means that it has not.
type Blind struct {
	Check string `json:"check,omitempty"` // digest of its settings
	Why   string `json:"why,omitempty"`
}
