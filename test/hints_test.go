package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
)

var (
	// inCommand matches a text that ends in the middle of a suggested command.
	inCommand = regexp.MustCompile("(^|[ `(])(syncagent (acl|agent|config|export|get|history|hosts|id|import|join|ls|mirror|put|render|restore|" +
		"restore-backup|rm|rollout|services|watch)|chgrp|chmod|chown|mkdir|git clone|curl|openssl) ([^`;:,()'\n]|\\$\\(|root:|%d:)*$")
	verb = regexp.MustCompile(`%(?:\[(\d+)\])?[-+#0-9.]*([a-zA-Z%])`)
	// quotedWord matches an expression that is safe in a command: a call of shell.Quote, or a name that says that it holds one.
	quotedWord = regexp.MustCompile(`^shell\.Quote\(|[qQ]uoted`)
)

// TestHintsQuoteTheirWords holds that a hint can be pasted into a shell, whatever the paths and names in it.
func TestHintsQuoteTheirWords(t *testing.T) {
	testkit.Slow(t)
	for name, code := range productSources(t) {
		for _, word := range unquotedWords(t, name, code) {
			t.Errorf("%s: a suggested command needs shell.Quote here (syncagent/internal/text/shell)", word)
		}
	}
}

func TestUnquotedWordsAreFound(t *testing.T) {
	for expr, want := range map[string]int{
		`f("see syncagent ls %s", p)`:                        1,
		`f("see syncagent ls %s", shell.Quote(p))`:           0,
		`f("%d of %s: syncagent put %s @%s", 1, p, p, q)`:    2,
		`f("%s is wrong: chmod 600 %[1]s", p)`:               1,
		`f("run syncagent reload; %s stays", p)`:             0,
		`"chmod 600 " + file + "; then read " + other`:       1,
		`"syncagent rollout stop " + quotedPrefix + " ends"`: 0,
	} {
		if got := unquotedWords(t, "a.go", "package a; var _ = "+expr); len(got) != want {
			t.Errorf("%s: found %q, want %d", expr, got, want)
		}
	}
}

// unquotedWords lists the expressions that a file puts into a suggested command, by a format or by +, without quoting them.
func unquotedWords(t *testing.T, name, code string) (found []string) {
	t.Helper()
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, code, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	check := func(before string, word ast.Expr) {
		_, literal := word.(*ast.BasicLit)
		text := code[word.Pos()-file.FileStart : word.End()-file.FileStart]
		if !literal && inCommand.MatchString(before) && !quotedWord.MatchString(text) {
			found = append(found, positions.Position(word.Pos()).String()+": "+text)
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op == token.ADD {
				check(textOf(n.X), n.Y)
			}
		case *ast.CallExpr:
			for i, arg := range n.Args {
				eachOperand(textOf(arg), n.Args[i+1:], check)
			}
		}
		return true
	})
	return found
}

// eachOperand calls fn for the operands of %s and %v, with the part of the format before them.
func eachOperand(format string, operands []ast.Expr, fn func(before string, operand ast.Expr)) {
	next := 0
	for _, at := range verb.FindAllStringSubmatchIndex(format, -1) {
		letter := format[at[4]:at[5]]
		if letter == "%" {
			continue
		}
		if at[2] >= 0 {
			next, _ = strconv.Atoi(format[at[2]:at[3]])
			next--
		}
		if next < len(operands) && strings.Contains("sv", letter) {
			fn(format[:at[0]], operands[next])
		}
		next++
	}
}

// textOf returns the text of a string literal or of a sum, with X for each other part.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	}
	return "X"
}
