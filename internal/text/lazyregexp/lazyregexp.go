// Package lazyregexp has regular expressions that are compiled at their first use. As package variables of type regexp.Regexp they
// would all be compiled at the start of every command, and stay in the memory of every service.
package lazyregexp

import (
	"regexp"
	"sync"
)

// Declared has every result of New, so that a test can compile them all. Packages are initialized one at a time, so it needs no lock.
var Declared []func() *regexp.Regexp

// New is like regexp.MustCompile, but a wrong pattern panics at its first use. Call it only to initialize a package variable.
func New(pattern string) func() *regexp.Regexp {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
	Declared = append(Declared, compiled)
	return compiled
}
