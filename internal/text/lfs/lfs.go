// Package lfs recognises the pointers that Git LFS leaves in place of files which it has not downloaded. Their format is defined in
// https://github.com/git-lfs/git-lfs/blob/main/docs/spec.md.
package lfs

import (
	"bytes"
	"errors"

	"syncagent/internal/text/lazyregexp"
)

// ErrPointer is the reason why such a file does not become a value.
var ErrPointer = errors.New("a Git LFS pointer in place of the file; use a checkout in which you have run `git lfs pull`")

// Limit is a size in bytes that no pointer reaches.
const Limit = 1024

const (
	version   = "version https://git-lfs.github.com/spec/v1\n"
	otherKeys = `(?:[a-z0-9.-]+ .*\n)*`
)

var keys = lazyregexp.New(`^` + otherKeys + `oid sha256:[0-9a-f]{64}\n` + otherKeys + `size [0-9]+\n` + otherKeys + `$`)

// IsPointer reports whether the whole content of a file is a pointer.
func IsPointer(content []byte) bool {
	rest, found := bytes.CutPrefix(content, []byte(version))
	return found && len(content) < Limit && keys().Match(rest)
}
