package git

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// symbolic begins the value of a ref that names another ref.
const symbolic = "ref: "

// resolveHead returns the commit that is checked out, or "" on a branch without commits.
func (in *Checkout) resolveHead() (ID, error) {
	name, dir := "HEAD", in.gitDir
	for range maxNesting {
		value, err := in.readRef(dir, name)
		if err != nil {
			return "", err
		}
		target, isSymbolic := strings.CutPrefix(value, symbolic)
		if !isSymbolic {
			return ID(value), nil
		}
		if !filepath.IsLocal(target) {
			break
		}
		name, dir = target, in.commonDir
	}
	return "", fmt.Errorf("HEAD in %s leads to no branch", in.gitDir)
}

// readRef returns the value of a ref as its own file would have it, or "" if there is no such ref.
func (in *Checkout) readRef(dir, name string) (string, error) {
	if in.config.Section("extensions").Option("refStorage") == "reftable" {
		return in.readReftables(dir, name)
	}
	text, err := readRegular(filepath.Join(dir, name))
	if !isAbsent(err) && !errors.Is(err, errNotRegular) {
		return strings.TrimSpace(string(text)), err
	}
	packed, err := readRegular(filepath.Join(dir, "packed-refs"))
	if err != nil && !isAbsent(err) {
		return "", err
	}
	for line := range strings.Lines(string(packed)) {
		if id, found := strings.CutSuffix(strings.TrimSpace(line), " "+name); found {
			return id, nil
		}
	}
	return "", nil
}
