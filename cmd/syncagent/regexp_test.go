package main

import (
	"testing"

	"syncagent/internal/text/lazyregexp"
)

// A mistyped expression panics at its first use, which may be on the path of a rare error.
func TestEveryLazyExpressionCompiles(t *testing.T) {
	all := lazyregexp.Declared
	if len(all) == 0 {
		t.Fatal("the program declares no expressions")
	}
	for _, expression := range all {
		expression()
	}
}
