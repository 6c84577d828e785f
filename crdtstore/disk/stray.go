package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"syncagent/internal/text/lazyregexp"
)

// ownName matches the names of tables and logs.
var ownName = lazyregexp.New(`^(` + hiddenPrefix + `)?[0-9]+\.(sst|mem|vlog)$`)

// straySuffix is added to the name of a file of another program.
const straySuffix = ".stray"

// renameStrays renames the files of other programs that end like a table or a log, such as the ._00001.mem that a copy through macOS
// leaves. badger would refuse to start.
func renameStrays(dir string) error {
	files, _ := os.ReadDir(dir) // if it cannot be read, the next step says why
	for _, f := range files {
		if !slices.Contains([]string{".sst", ".mem", ".vlog"}, filepath.Ext(f.Name())) || isRowFile(f) {
			continue
		}
		name := filepath.Join(dir, f.Name())
		if err := os.Rename(name, name+straySuffix); err != nil {
			return fmt.Errorf("open store: %w", err)
		}
	}
	return nil
}

func isRowFile(f os.DirEntry) bool { return !f.IsDir() && ownName().MatchString(f.Name()) }
