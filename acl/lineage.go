package acl

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

// A text says in two comments where it comes from. Earlier releases accept comments, and the signature covers them.
//
//	serial   43
//	# parent  42 3fa9...
//	# history 5c1d9e20:43 77ab01fe:17 *:12
//
// The parent makes applying a compare-and-set. It cannot tell an ancestor from a fork once the texts in between are forgotten, so
// the history is a version vector. A branch is a series of texts that were applied on one agent, each a descendant of the one
// before. The history has the last serial of each branch that the text descends from, its own first, and * stands for all texts up
// to a serial.
//
// A text that starts afresh under other admin keys has a history, but no parent. It replaces any policy, and the forks that its admin
// has not seen are still found.
//
// An earlier release copies both comments into the next text, with a new serial. They count only if the first entry has the serial
// of the text.

const (
	anyBranch   = "*"
	maxBranches = 64 // in a new history; older ones become part of *, which hides a fork that has stayed away for so long
)

// MaxLead bounds how far a serial is raised to pass a text that is not trusted. A thief may have signed the highest one.
const MaxLead uint64 = 1 << 32

var (
	parentLine  = lazyregexp.New(`^# parent +(\d{1,16}) ([0-9a-f]{64})\s*$`)
	historyLine = lazyregexp.New(`^# history((?: (?:[0-9a-f]{8}|\*):\d{1,16})+)\s*$`)
)

// Lineage says where a text comes from.
type Lineage struct {
	Parent       [32]byte // hash of the text that it replaces
	ParentSerial uint64   // 0: it has no parent
	branch       string
	history      map[string]uint64 // by branch
}

// read takes a line if it is one of the two comments.
func (l *Lineage) read(line string) {
	if !strings.HasPrefix(line, "# parent ") && !strings.HasPrefix(line, "# history ") {
		return // most comments: not worth two regular expressions
	}
	if m := parentLine().FindStringSubmatch(line); m != nil {
		l.ParentSerial, _ = strconv.ParseUint(m[1], 10, 64) // the expression has checked both
		_, _ = hex.Decode(l.Parent[:], []byte(m[2]))
	}
	if m := historyLine().FindStringSubmatch(line); m != nil {
		l.branch, l.history = "", map[string]uint64{}
		for entry := range strings.FieldsSeq(m[1]) {
			branch, serial, _ := strings.Cut(entry, ":")
			l.history[branch], _ = strconv.ParseUint(serial, 10, 64)
			l.branch = cmp.Or(l.branch, branch)
		}
	}
}

// belongsTo reports whether the comments were written for a text with this serial.
func (l *Lineage) belongsTo(serial uint64) bool {
	for branch, last := range l.history {
		if last >= serial && branch != l.branch { // later texts would inherit a history that covers themselves
			return false
		}
	}
	return l.ParentSerial < serial && l.branch != anyBranch && l.history[l.branch] == serial
}

// Lineage returns where the text comes from, or nil for a text without a history.
func (f *File) Lineage() *Lineage { return f.lineage }

// HasParent reports whether applying the text is a compare-and-set.
func (f *File) HasParent() bool { return f.lineage != nil && f.lineage.ParentSerial > 0 }

// ancestors returns the history of a text. A text without one replaces all before it.
func (s *Signed) ancestors() map[string]uint64 {
	if l := s.File.lineage; l != nil {
		return l.history
	}
	return map[string]uint64{anyBranch: s.Serial}
}

// Descends reports whether s is the text old, or was made from it, or has merged it.
func (s *Signed) Descends(old *Signed) bool {
	if old.Serial >= s.Serial {
		return old.Hash == s.Hash
	}
	history, l := s.ancestors(), old.File.lineage
	return old.Serial <= history[anyBranch] || l != nil && old.Serial <= history[l.branch]
}

// Follows reports whether applying s loses no change of the text in force. That text is its parent, or an earlier ancestor, if s
// was carried here from an agent that is further.
func (s *Signed) Follows(inForce *Signed) bool {
	l := s.File.lineage
	if !s.File.HasParent() || inForce == nil || s.Hash == inForce.Hash {
		return true
	}
	return l.Parent == inForce.Hash || l.ParentSerial > inForce.Serial && s.Descends(inForce)
}

// Forks returns the last text of each fork that the text in force has not merged, the highest first.
func Forks(inForce *Signed, texts []*Signed) (forks []*Signed) {
	for _, s := range slices.SortedFunc(slices.Values(texts), Descending) {
		if isFork(s, inForce, forks) {
			forks = append(forks, s)
		}
	}
	return forks
}

// VoidForks returns the forks among the texts of keys that are no longer trusted, if they have lasting lines that the text in force
// lacks. An admin may have signed them during a partition, or a thief, so they do not count until an admin repeats them.
func VoidForks(inForce *Signed, trusted, untrusted []*Signed) []*Signed {
	mergeable := slices.DeleteFunc(slices.Clone(untrusted), func(s *Signed) bool { return inForce == nil || s.Serial > inForce.Serial+MaxLead })
	texts := slices.Concat(trusted, untrusted)
	return slices.DeleteFunc(Forks(inForce, mergeable), func(s *Signed) bool { return len(inForce.LacksOfFork(s, texts).Describe()) == 0 })
}

// LacksOfFork returns the lasting lines of a fork that s lacks. It leaves out the kept versions of their last common ancestor among
// the texts: an admin has removed those on the way to s, as a revocation of their author does.
func (s *Signed) LacksOfFork(fork *Signed, texts []*Signed) Lasting {
	lacked := s.File.Lacks(fork.File)
	common := slices.DeleteFunc(slices.Clone(texts), func(t *Signed) bool { return !s.Descends(t) || !fork.Descends(t) })
	if len(common) > 0 {
		inherited := slices.MinFunc(common, Descending).File.keepSet()
		lacked.Keeps = slices.DeleteFunc(lacked.Keeps, func(k Keep) bool { return inherited[k] })
	}
	return lacked
}

// isFork reports whether a text is the last of a fork. Higher holds those of the forks above it.
func isFork(s, inForce *Signed, higher []*Signed) bool {
	if inForce == nil || inForce.Descends(s) {
		return false
	}
	return !slices.ContainsFunc(higher, func(fork *Signed) bool { return fork.File.lineage != nil && fork.Descends(s) })
}

// NextLineage returns the lineage of a text with this serial that replaces parent. The text has merged some forks, and others stay
// open. Branch names the agent on which it will be applied.
func NextLineage(parent *Signed, serial uint64, branch string, merged, open []*Signed) *Lineage {
	l := FreshLineage(serial, branch, append([]*Signed{parent}, merged...), open)
	l.Parent, l.ParentSerial = parent.Hash, parent.Serial
	return l
}

// FreshLineage is NextLineage for a text without a parent. All merged texts must have lower serials.
func FreshLineage(serial uint64, branch string, merged, open []*Signed) *Lineage {
	history := map[string]uint64{}
	for _, fork := range merged {
		for b, last := range fork.ancestors() {
			history[b] = max(history[b], last)
		}
	}
	// If a text of this agent lost against another one, to continue its branch would claim to have merged it.
	branch = branchName(branch)
	for slices.ContainsFunc(open, func(fork *Signed) bool { return fork.ancestors()[branch] > history[branch] }) {
		branch = branchName(branch)
	}
	history[branch] = serial
	if branches := newestFirst(history); len(branches) > maxBranches {
		last := history[branches[maxBranches]]
		if !slices.ContainsFunc(open, func(fork *Signed) bool { return fork.Serial <= last }) {
			history[anyBranch] = max(history[anyBranch], last)
		}
	}
	floor := history[anyBranch]
	maps.DeleteFunc(history, func(b string, last uint64) bool { return b != anyBranch && last <= floor })
	return &Lineage{branch: branch, history: history}
}

func branchName(seed string) string {
	sum := sha256.Sum256([]byte(seed))
	return hex.EncodeToString(sum[:4])
}

func newestFirst(history map[string]uint64) []string {
	return slices.SortedFunc(maps.Keys(history), func(a, b string) int { return cmp.Or(cmp.Compare(history[b], history[a]), cmp.Compare(a, b)) })
}

// SetLineage returns the unsigned text with the comments of a lineage below its serial. The text comes from SetHeader.
func SetLineage(text []byte, l *Lineage) []byte {
	history := "# history"
	for _, branch := range newestFirst(l.history) {
		history += fmt.Sprintf(" %s:%d", branch, l.history[branch])
	}
	d := newDocument(text)
	at := d.last("serial", "") + 1
	d.insert(at, history)
	if l.ParentSerial > 0 {
		d.insert(at, fmt.Sprintf("# parent  %d %x", l.ParentSerial, l.Parent))
	}
	return d.bytes()
}

func (d *document) removeLineage() {
	d.lines = slices.DeleteFunc(d.lines, func(line string) bool { return parentLine().MatchString(line) || historyLine().MatchString(line) })
}
