package atomicfile

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// maxName is how many bytes of a destination's name leave room for the hash and the longest ending, that of a generation.
const maxName = 210

// StatePath names a file that a mirror or template keeps in a state directory, which several may share.
// It returns DIR/NAME-HASH with an ending, for the absolute and clean path of a destination. A long name is cut, unless an earlier
// release has left the file with all of it. Only for such a name it looks at the disk.
func StatePath(dir, destination, ending string) string {
	name, sum := filepath.Base(destination), sha256.Sum256([]byte(destination))
	end := fmt.Sprintf("-%x%s", sum[:6], ending)
	whole := filepath.Join(dir, name+end)
	if len(name) <= maxName {
		return whole
	}
	if _, err := os.Lstat(whole); err == nil {
		return whole
	}
	return filepath.Join(dir, strings.ToValidUTF8(name[:maxName], "")+end)
}
