package servicesedit

import (
	"cmp"
	"encoding/json/jsontext"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"syncagent/agent/services"
	"syncagent/internal/text/nesting"
)

// This file edits the text of a services file for an undo. The caller parses the result, and compares its services with those it wants.

// maxMergeLines limits the table of commonLines to 32 MB.
const maxMergeLines = 4000

// mergeLines applies to a text the edit that leads from base to next, line by line. It returns nil for a text that is too long.
func mergeLines(base, next, text []byte) []byte {
	split := func(text []byte) []string { return slices.Collect(strings.Lines(string(text))) }
	from, to, lines := split(base), split(next), split(text)
	switch {
	case slices.Equal(from, lines):
		return next
	case max(len(from), len(to), len(lines)) > maxMergeLines:
		return nil
	}
	inNext, inText := commonLines(from, to), commonLines(from, lines)
	var out []string
	takenNext, takenText := 0, 0
	for i := range len(from) + 1 { // the end of each text is a line that all have
		n, stays := inNext[i]
		t, isThere := inText[i]
		if isThere {
			out = append(out, lines[takenText:t]...)
			takenText = t + 1
		}
		if stays {
			out = append(out, to[takenNext:n]...)
			takenNext = n + 1
		}
		if stays && isThere && i < len(from) {
			out = append(out, from[i])
		}
	}
	return []byte(strings.Join(out, ""))
}

// commonLines returns the longest common subsequence of two texts, as the index in b for each index in a. It includes their ends.
func commonLines(a, b []string) map[int]int {
	length := make([][]uint16, len(a)+1) // of a[i:] and b[j:]
	length[len(a)] = make([]uint16, len(b)+1)
	for i := range slices.Backward(a) {
		length[i] = make([]uint16, len(b)+1)
		for j := range slices.Backward(b) {
			length[i][j] = max(length[i+1][j], length[i][j+1])
			if a[i] == b[j] {
				length[i][j] = length[i+1][j+1] + 1
			}
		}
	}
	common := map[int]int{len(a): len(b)}
	for i, j := 0, 0; i < len(a) && j < len(b); {
		switch {
		case a[i] == b[j]:
			common[i] = j
			i++
			j++
		case length[i+1][j] >= length[i][j+1]:
			i++
		default:
			j++
		}
	}
	return common
}

// flowEntries returns a function that gives an entry of a valid text in one line, or nothing.
func flowEntries(text []byte) func(entry) string {
	file, err := nesting.ParseYAML(text)
	return func(e entry) string {
		if err != nil {
			return ""
		}
		for _, doc := range file.Docs {
			if list := services.ListAt(services.NodeAt(doc.Body, e.group), e.list); e.index < len(list) {
				return inOneLine(list[e.index])
			}
		}
		return ""
	}
}

// inOneLine writes a node in flow style. Numbers stay as they were written, because a mode is octal.
func inOneLine(n ast.Node) string {
	var parts []string
	switch n := n.(type) {
	case ast.MapNode:
		for it := n.MapRange(); it.Next(); {
			parts = append(parts, inOneLine(it.Key())+": "+inOneLine(it.Value()))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case *ast.SequenceNode:
		for _, item := range n.Values {
			parts = append(parts, inOneLine(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case *ast.LiteralNode:
		return quoted(n.Value.Value)
	case *ast.StringNode:
		if n.GetToken().Type != token.StringType || strings.ContainsAny(n.Value, ",:#?[]{}\"'\n") {
			return quoted(n.Value)
		}
	}
	return cmp.Or(n.GetToken().Value, "null")
}

func quoted(text string) string {
	out, _ := jsontext.AppendQuote(nil, text) // the file is valid UTF-8
	return string(out)
}
