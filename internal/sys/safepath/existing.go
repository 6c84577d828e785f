package safepath

import (
	"os"
	"slices"
)

// Existing returns the files that exist.
func Existing(files ...string) []string {
	return slices.DeleteFunc(files, func(file string) bool {
		_, err := os.Lstat(file)
		return err != nil
	})
}
