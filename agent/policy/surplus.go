package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/internal/record"
)

// A line for the history or for a whole write has a surplus: versions that nobody has asked to keep. Its comment says so, and lists the
// indexes that --keep has asked for. Agents ignore it. Commands need it to take the surplus back: see releaseSurplus.
//
//	keep     VERSION  # for the history
//	keep     WRITE  # for the history, and by --keep: 0-499 512
const (
	surplusMark = "# for the history"
	askedMark   = ", and by --keep:"
)

// surplusLines are the keep lines with a surplus, each with the indexes that were asked for.
type surplusLines map[acl.Keep]map[uint16]bool

// surplusOf returns new keep lines, of which these versions were asked for.
func surplusOf(keeps []acl.Keep, asked []record.Version) surplusLines {
	s := surplusLines{}
	for _, k := range keeps {
		s[k] = map[uint16]bool{}
	}
	s.ask(asked)
	return s
}

// surplus returns those of the new text. A line that comes from another text has its comment there.
func (p *change) surplus() surplusLines {
	all := surplusLines{}
	all.read(p.text, p.next)
	for _, fork := range p.forks {
		all.read(fork.Text, fork.File)
	}
	if !p.goesBack() {
		all.read(p.now.Text, p.now.File)
	}
	maps.Copy(all, p.carried.surplus)
	for _, k := range p.next.Lacks(&acl.File{Keeps: all.keeps()}).Keeps {
		delete(all, k)
	}
	return all
}

func (s surplusLines) keeps() []acl.Keep { return slices.Collect(maps.Keys(s)) }

// lineOf returns the line that covers a version.
func (s surplusLines) lineOf(v record.Version) (line acl.Keep, found bool) {
	line = wholeWrite(v)
	if s[line] == nil {
		line = acl.Keep{Version: v}
	}
	return line, s[line] != nil
}

func (s surplusLines) ask(versions []record.Version) {
	for _, v := range versions {
		if line, found := s.lineOf(v); found {
			s[line][v.Index] = true
		}
	}
}

// unask makes surplus of a version that a line covers.
func (s surplusLines) unask(line acl.Keep, v record.Version) {
	if s[line] == nil {
		s[line] = map[uint16]bool{}
	}
	delete(s[line], v.Index)
}

// read takes what a text says of its keep lines. A line with any other comment has no surplus.
func (s surplusLines) read(text []byte, file *acl.File) {
	lines := strings.Split(string(text), "\n")
	for _, k := range file.Keeps {
		_, rest, marked := strings.Cut(lines[k.Line-1], surplusMark)
		k.Line = 0
		delete(s, k)
		if asked := parseIndexes(strings.TrimPrefix(rest, askedMark)); marked && asked != nil {
			s[k] = asked
		}
	}
}

// mark returns a text with the comments of these lines. A text without room for them stays as it is, and keeps its surplus for good.
func (s surplusLines) mark(text []byte) ([]byte, error) {
	file, err := acl.Parse(text)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(text), "\n")
	for _, k := range file.Keeps {
		asked := s[acl.Keep{Version: k.Version, Whole: k.Whole}]
		line := "keep     " + k.String()
		switch {
		case asked == nil:
			continue
		case len(asked) == 0:
			line += "  " + surplusMark
		case k.Whole:
			line += "  " + surplusMark + askedMark + formatIndexes(asked)
		}
		if strings.HasSuffix(lines[k.Line-1], "\r") {
			line += "\r"
		}
		lines[k.Line-1] = line
	}
	if marked := strings.Join(lines, "\n"); len(marked) <= acl.MaxText-spareText {
		return []byte(marked), nil
	}
	return text, nil
}

func formatIndexes(set map[uint16]bool) string {
	var text strings.Builder
	for _, i := range slices.Sorted(maps.Keys(set)) {
		switch {
		case i == 0 || !set[i-1]:
			fmt.Fprintf(&text, " %d", i)
		case !set[i+1]:
			fmt.Fprintf(&text, "-%d", i)
		}
	}
	return text.String()
}

// parseIndexes returns nil for a text that formatIndexes has not made.
func parseIndexes(text string) map[uint16]bool {
	set := map[uint16]bool{}
	for word := range strings.FieldsSeq(text) {
		var first, last uint16
		_, _ = fmt.Sscanf(word, "%d-%d", &first, &last) // the comparison below finds all faults
		for i := first; i <= max(first, last) && i < record.MaxSlots; i++ {
			set[i] = true
		}
	}
	if strings.TrimSpace(formatIndexes(set)) != strings.TrimSpace(text) {
		return nil
	}
	return set
}
