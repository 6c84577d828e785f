// Package e2e tests whole agents: real processes of the program, made, joined and admitted as an operator does it, that
// talk over loopback and are killed, cut off, filled up and lied to. What one package can show alone is tested there.
//
// Figures are printed, never judged. A failing test prints the end of its agents' logs.
package e2e

import (
	"flag"
	"testing"

	"syncagent/test/process"
)

// long has tests that try many cases run all, not the sample that `make system` runs.
var long = flag.Bool("long", false, "run all cases, not a sample")

// sample returns few, or with -long all.
func sample(few, all int) int {
	if *long {
		return all
	}
	return few
}

func TestMain(m *testing.M) { process.Main(m, buildTags) }
