//go:build faults

package fault

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var call = regexp.MustCompile(`\bfault\.Point\("([a-z0-9.-]+)"\)`)

// Find returns the names of all steps in the Go source below a folder, without its tests.
func Find(dir string) (points []string, err error) {
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		src, err := os.ReadFile(path)
		for _, m := range call.FindAllStringSubmatch(string(src), -1) {
			points = append(points, m[1])
		}
		return err
	})
	slices.Sort(points)
	return slices.Compact(points), err
}
