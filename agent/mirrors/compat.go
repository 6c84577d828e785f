package mirrors

import (
	"os"
	"strings"
)

// Names of earlier releases, for programs that import this package.

type (
	// Store is a Source.
	Store = Source
	// Remote is a Source.
	Remote = Source
)

// isEarlierInterrupt reports whether such a program has ended a context by signal.NotifyContext and SIGINT. Only its text says so.
func isEarlierInterrupt(cause error) bool {
	return cause != nil && strings.HasPrefix(cause.Error(), os.Interrupt.String()+" signal")
}
