package printable

import (
	"fmt"
	"strings"
)

// maxNamed is how many paths or hosts one line of a message names.
const maxNamed = 10

// Some joins the first maxNamed names, and counts the others.
func Some(all []string) string {
	if len(all) <= maxNamed {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNamed], ", "), len(all)-maxNamed)
}
