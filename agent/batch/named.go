package batch

import (
	"fmt"
	"strings"
)

// MaxNamed is how many paths a warning names.
const MaxNamed = 10

// Named counts any number of paths, and names the first of them in a message.
type Named struct {
	First []string // up to MaxNamed
	Count int
}

// Add counts a path.
func (p *Named) Add(path string) {
	p.Count++
	if p.Count <= MaxNamed {
		p.First = append(p.First, path)
	}
}

func (p Named) String() string {
	if p.Count > MaxNamed {
		return fmt.Sprintf("%s and %d more", strings.Join(p.First, ", "), p.Count-MaxNamed)
	}
	return strings.Join(p.First, ", ")
}

// Reporter takes the messages of a command for its user.
type Reporter interface {
	Note(format string, args ...any) // neither result nor error
	Warn(format string, args ...any)
	Hint(format string, args ...any) // how to resolve a warning
}
