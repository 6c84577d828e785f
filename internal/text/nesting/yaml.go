package nesting

import (
	"fmt"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"syncagent/internal/text/yamlscan"
)

// maxKeys bounds a mapping without braces. The time of the parser grows with the square of its keys.
const maxKeys = 5000

// ParseYAML returns the syntax tree of a text, in which a key may be repeated. Its error is an *Error, or that of the parser.
func ParseYAML(text []byte) (*ast.File, error) {
	tokens := yamlscan.Tokenize(text)
	var w yamlWalk
	total := 0
	for _, t := range tokens {
		w.take(t)
		total += w.top().path
		if total > maxPaths {
			return nil, &Error{Line: t.Position.Line, Reason: Reason}
		}
		if w.top().before >= maxKeys {
			return nil, &Error{Line: t.Position.Line, Reason: fmt.Sprintf("more than %d keys stand below each other", maxKeys)}
		}
	}
	return parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
}

// yamlLevel is an open list, key or bracket.
type yamlLevel struct {
	kind   token.Type
	column int
	path   int // bytes up to and with this level
	before int // keys of the same mapping
}

// yamlWalk follows the levels of a text. In doubt it leaves a level open.
type yamlWalk struct {
	levels   []yamlLevel
	brackets int          // of levels
	word     *token.Token // the last that may be a key
}

func (w *yamlWalk) top() yamlLevel {
	if len(w.levels) == 0 {
		return yamlLevel{}
	}
	return w.levels[len(w.levels)-1]
}

func (w *yamlWalk) take(t *token.Token) {
	switch t.Type {
	case token.CommentType:
	case token.SequenceStartType, token.MappingStartType:
		w.brackets++
		w.open(token.SequenceStartType, 0, 0)
	case token.CollectEntryType:
		w.closeWhile(func(l yamlLevel) bool { return l.kind != token.SequenceStartType })
	case token.SequenceEndType, token.MappingEndType:
		w.closeWhile(func(l yamlLevel) bool { return l.kind != token.SequenceStartType })
		if w.top().kind == token.SequenceStartType {
			w.brackets--
			w.levels = w.levels[:len(w.levels)-1]
		}
	case token.AnchorType, token.TagType:
		w.open(token.AnchorType, 0, 0)
	case token.SequenceEntryType, token.MappingKeyType:
		w.open(t.Type, t.Position.Column, 0)
	case token.MappingValueType:
		key := t
		if w.word != nil {
			key = w.word
		}
		w.open(t.Type, key.Position.Column, len(key.Value))
		w.word = nil
	default:
		w.word = t
	}
}

// open adds a level. Outside of brackets, its column ends the levels that are indented as far, but a list may stand right below its key.
func (w *yamlWalk) open(kind token.Type, column, name int) {
	before := 0
	if w.brackets == 0 && column > 0 {
		w.closeWhile(func(l yamlLevel) bool {
			belowKey := kind == token.SequenceEntryType && l.kind != kind
			if l.column == column && l.kind != token.SequenceEntryType && kind != token.SequenceEntryType {
				before = l.before + 1
			}
			return l.column > column || (l.column == column && !belowKey)
		})
	}
	if w.top().kind == token.AnchorType { // it may stand before a key, which then has no column of its own
		column = 0
	}
	w.levels = append(w.levels, yamlLevel{kind, column, w.top().path + levelSize + name, before})
}

// closeWhile ends levels. It stops at an anchor or tag, after which the parser ignores the indentation. No configuration may have one.
func (w *yamlWalk) closeWhile(ends func(yamlLevel) bool) {
	for len(w.levels) > 0 && w.top().kind != token.AnchorType && ends(w.top()) {
		w.levels = w.levels[:len(w.levels)-1]
	}
}
