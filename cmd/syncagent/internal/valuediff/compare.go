// Package valuediff shows how the value of a path changes, as a unified diff.
//
// A diff ends up in terminals, logs and merge requests. So it has the lines of private and binary values only if the user asks for them.
// Compare is pure; a Printer reads from the agent, and holds two values of up to MaxText in memory.
package valuediff

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/diff"

	"syncagent/agent/batch"
	"syncagent/internal/filemode"
)

// MaxText is the size of the largest value whose lines are compared.
const MaxText = 16 << 20

// maxLines is how many lines both sides may have together. Each takes up to 200 bytes while they are compared.
const maxLines = 2_000_000

// Side is one of the two states of a path. The zero value means that the path has no value.
type Side struct {
	Version string // empty: it is not in the store
	Mode    uint32 // 0: none
	Expires bool
	Secret  bool // private, whatever the mode

	movesExpiry bool // it is a write that would set another time. Between two stored versions, a renewal is no difference

	exists bool
	text   []byte // cut off after MaxText+1 bytes
	sum    [sha256.Size]byte
}

// Read returns a side with this content, of any size.
func Read(content io.Reader) (Side, error) {
	hash := sha256.New()
	text, err := io.ReadAll(io.TeeReader(io.LimitReader(content, MaxText+1), hash))
	if err == nil && len(text) > MaxText {
		_, err = io.Copy(hash, content)
	}
	return Side{exists: true, text: text, sum: [sha256.Size]byte(hash.Sum(nil))}, err
}

func (s Side) private() bool { return s.Secret || filemode.Private(s.Mode) }

func (s Side) lines() int { return bytes.Count(s.text, []byte("\n")) }

func (s Side) binary() bool { return bytes.IndexByte(s.text, 0) >= 0 || !utf8.Valid(s.text) }

// label names the side in the head of a diff.
func (s Side) label(path string) string {
	switch {
	case !s.exists:
		return "/dev/null"
	case s.Version == "":
		return path
	}
	return path + "\t" + s.Version
}

// Reason says why the lines of a value are not shown.
type Reason string

// The reasons are a part of the JSON output.
const (
	Private Reason = "private"
	Binary  Reason = "binary"
	Large   Reason = "large"
)

// Difference is what distinguishes two sides.
type Difference struct {
	Path    string `json:"path"`
	Change  string `json:"change"`             // added, changed or deleted
	OldMode string `json:"old_mode,omitempty"` // set if a path that stays gets another mode
	NewMode string `json:"new_mode,omitempty"` // set then too, and for an added path with a mode
	Expiry  string `json:"expiry,omitempty"`   // added, changed or removed
	Hidden  Reason `json:"hidden,omitempty"`   // set: the contents differ, and Diff is empty
	Diff    string `json:"diff,omitempty"`

	manyLines bool // the reason for Large
	final     bool // the command has no --reveal
}

// Compare returns the difference between two sides, or nil. Reveal asks for the lines of private and binary values.
func Compare(path string, before, after Side, reveal bool) *Difference {
	d := Difference{Path: path, Change: "changed"}
	switch {
	case !before.exists:
		d.Change = "added"
		if after.Mode != 0 {
			d.NewMode = batch.ModeText(after.Mode)
		}
	case !after.exists:
		d.Change = "deleted"
	default:
		if before.Mode != after.Mode {
			d.OldMode, d.NewMode = batch.ModeText(before.Mode), batch.ModeText(after.Mode)
		}
		switch {
		case after.Expires && !before.Expires:
			d.Expiry = "added"
		case before.Expires && !after.Expires:
			d.Expiry = "removed"
		case after.Expires && after.movesExpiry:
			d.Expiry = "changed"
		}
	}
	switch {
	case before.sum == after.sum && d.OldMode == "" && d.Expiry == "":
		return nil
	case before.sum == after.sum:
	case !reveal && (before.private() || after.private()):
		d.Hidden = Private
	case max(len(before.text), len(after.text)) > MaxText:
		d.Hidden = Large
	case !reveal && (before.binary() || after.binary()):
		d.Hidden = Binary
	case before.lines()+after.lines() > maxLines:
		d.Hidden, d.manyLines = Large, true
	default:
		lines := diff.Diff(before.label(path), before.text, after.label(path), after.text)
		_, d.Diff, _ = strings.Cut(string(lines), "\n") // the first line repeats the labels
	}
	return &d
}

// String returns a line that names the change, followed by the unified diff.
func (d *Difference) String() string {
	var notes []string
	if d.NewMode != "" {
		notes = append(notes, "mode "+strings.TrimPrefix(d.OldMode+" to ", " to ")+d.NewMode)
	}
	if d.Expiry != "" {
		notes = append(notes, "expiry "+d.Expiry)
	}
	switch {
	case d.final && (d.Hidden == Private || d.Hidden == Binary):
		notes = append(notes, fmt.Sprintf("%s values differ", d.Hidden))
	case d.Hidden == Private, d.Hidden == Binary:
		notes = append(notes, fmt.Sprintf("%s values differ (--reveal shows them)", d.Hidden))
	case d.manyLines:
		notes = append(notes, fmt.Sprintf("values with over %d lines together differ", maxLines))
	case d.Hidden == Large:
		notes = append(notes, fmt.Sprintf("values over %d MiB differ", MaxText>>20))
	}
	head := d.Change + " " + d.Path
	if len(notes) > 0 {
		head += ": " + strings.Join(notes, ", ")
	}
	return head + "\n" + d.Diff
}
