package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// sentences are the getters of the API whose texts are for people. Each has fields beside it, see package holdup.
var sentences = strings.Fields("GetError GetFault GetHint GetLastError GetLockWait GetMessage GetNotes GetWaiting GetWaits GetWhy")

// searches are the beginnings of the names of functions that look into a text.
var searches = strings.Fields("Contains Cut Equal Fields Find HasPrefix HasSuffix Index LastIndex Match ReplaceAll Split Sscan")

// Only the code for 0.10.0 may look into a sentence, so that every other file works with any words.
func TestNoDecisionReadsASentence(t *testing.T) {
	tree := os.DirFS("..")
	for _, folder := range []string{"agent", "cmd", "internal", "p2p", "sync"} {
		err := fs.WalkDir(tree, folder, func(name string, _ fs.DirEntry, err error) error {
			exempt := func(suffix string) bool { return strings.HasSuffix(name, suffix) }
			if err != nil || !strings.HasSuffix(name, ".go") || slices.ContainsFunc([]string{"_test.go", "_v010.go", ".pb.go"}, exempt) {
				return err
			}
			source, err := fs.ReadFile(tree, name)
			for _, at := range readSentences(t, name, string(source)) {
				t.Errorf("%s reads a sentence: decide by the fields of its reason", at)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestReadSentences(t *testing.T) {
	for code, reads := range map[string]bool{
		`strings.HasSuffix(h.GetError(), "it is paused")`: true,
		`slices.Contains(m.GetNotes(), probing)`:          true,
		`a.GetHint() == unreached`:                        true,
		`holdup.ParseFaultV010(text)`:                     true,
		`alarmcode.CauseOf(hint)`:                         true,
		`h.GetError() != ""`:                              false,
		`fmt.Sprint(h.GetError())`:                        false,
	} {
		if got := readSentences(t, "p.go", "package p; var _ = "+code); (len(got) > 0) != reads {
			t.Errorf("%s: %v", code, got)
		}
	}
}

// readSentences returns where a file searches or compares one of the sentences, or calls a parser for those of 0.10.0.
func readSentences(t *testing.T, name, source string) (found []token.Position) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	isSentence := func(e ast.Expr) bool {
		_, method := callee(e)
		return slices.Contains(sentences, method)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		reads := false
		switch n := node.(type) {
		case *ast.CallExpr:
			of, function := callee(n)
			isSearch := slices.ContainsFunc(searches, func(search string) bool { return strings.HasPrefix(function, search) })
			parses := of == "holdup" && (strings.HasPrefix(function, "Parse") || strings.HasPrefix(function, "Find"))
			reads = (isSearch && slices.ContainsFunc(n.Args, isSentence)) || parses || (of == "alarmcode" && function == "CauseOf")
		case *ast.BinaryExpr:
			reads = (n.Op == token.EQL || n.Op == token.NEQ) && isSentence(n.X) && !isEmpty(n.Y)
		}
		if reads {
			found = append(found, files.Position(node.Pos()))
		}
		return true
	})
	return found
}

// callee returns the two names in a call of the form of.function(...). Each is empty if the expression has another form.
func callee(e ast.Expr) (of, function string) {
	call, isCall := e.(*ast.CallExpr)
	if !isCall {
		return "", ""
	}
	selector, isSelector := call.Fun.(*ast.SelectorExpr)
	if !isSelector {
		return "", ""
	}
	if name, isName := selector.X.(*ast.Ident); isName {
		of = name.Name
	}
	return of, selector.Sel.Name
}

// isEmpty reports whether an expression is "" or nil.
func isEmpty(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Value == `""`
	case *ast.Ident:
		return e.Name == "nil"
	}
	return false
}
