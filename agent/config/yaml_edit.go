package config

import (
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"
)

// withSetting returns a YAML text with one setting replaced or added. In block style, only the lines of that setting change, so comments
// and layout stay. A mapping in braces is written again, without its comments; JSON stays JSON. The caller verifies the result.
func withSetting(text []byte, s setting) []byte {
	top, _ := newReader().document(text).(*ast.MappingNode)
	if top != nil && top.IsFlowStyle {
		return []byte("{\n  " + strings.Join(flowEntries(top, s.key, s), ",\n  ") + "\n}\n")
	}
	lines := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	if top == nil {
		lines = append(lines, blockLines(s.key, s, 0)...)
	} else {
		lines = setInBlock(lines, top, documentEnd(lines, lineIndex(top.Values[0])), s.key, s)
	}
	return []byte(strings.Join(lines, "\n") + "\n")
}

// documentEnd returns the index after the last line of the document that has the line at first.
func documentEnd(lines []string, first int) int {
	for i := first; i < len(lines); i++ {
		if strings.HasPrefix(lines[i], "...") || strings.HasPrefix(lines[i], "---") {
			return i
		}
	}
	return len(lines)
}

// setInBlock sets a key path below m, a mapping in block style whose lines stop before the index end.
func setInBlock(lines []string, m *ast.MappingNode, end int, path string, s setting) []string {
	first := lines[lineIndex(m.Values[0])]
	indent := len(first) - len(strings.TrimLeft(first, " "))
	name, below, nested := strings.Cut(path, ".")
	i := entryIndex(m, name)
	if i < 0 {
		if path != s.key { // the last lines of a section may be the comment of the next one
			end = lineIndex(m.Values[0])
		}
		return slices.Insert(lines, end, blockLines(path, s, indent)...)
	}
	if i+1 < len(m.Values) {
		end = lineIndex(m.Values[i+1])
	}
	written := blockLines(path, s, indent)
	if section, ok := m.Values[i].Value.(*ast.MappingNode); ok && nested {
		if !section.IsFlowStyle {
			return setInBlock(lines, section, end, below, s)
		}
		written = []string{written[0] + " " + inBraces(flowEntries(section, below, s))}
	}
	start := lineIndex(m.Values[i])
	for _, line := range lines[start:end] {
		if content := strings.TrimSpace(line); content == "" || content[0] == '#' {
			written = append(written, line)
		}
	}
	return slices.Replace(lines, start, end, written...)
}

// blockLines returns the lines that give a key path the value of s.
func blockLines(path string, s setting, indent int) []string {
	name, below, nested := strings.Cut(path, ".")
	key := strings.Repeat(" ", indent) + name + ":"
	if nested {
		return append([]string{key}, blockLines(below, s, indent+2)...)
	}
	return []string{key + " " + s.text()}
}

// flowEntries returns the entries of m, a mapping in braces or nil, with a key path set.
func flowEntries(m *ast.MappingNode, path string, s setting) (entries []string) {
	name, below, nested := strings.Cut(path, ".")
	var section *ast.MappingNode
	if m != nil {
		for _, e := range m.Values {
			if e.Key.GetToken().Value == name {
				section, _ = e.Value.(*ast.MappingNode)
			} else {
				entries = append(entries, e.Key.String()+": "+e.Value.String())
			}
		}
	}
	value := s.text()
	switch {
	case nested:
		value = inBraces(flowEntries(section, below, s))
	case isWord(s.value.Type()):
		value = strconv.Quote(s.word())
	}
	return append(entries, strconv.Quote(name)+": "+value)
}

func inBraces(entries []string) string { return "{" + strings.Join(entries, ", ") + "}" }

// entryIndex returns the index of the last entry with a name, or -1. An empty list may stand before the one that counts.
func entryIndex(m *ast.MappingNode, name string) int {
	for i, e := range slices.Backward(m.Values) {
		if e.Key.GetToken().Value == name {
			return i
		}
	}
	return -1
}

// lineIndex returns the index of the line in which an entry begins.
func lineIndex(e *ast.MappingValueNode) int { return lineOf(e.Key.GetToken()) - 1 }
