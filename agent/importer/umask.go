package importer

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"syncagent/agent/batch"
	"syncagent/agent/convert"
)

// Under a strict umask every new file is private, and so is its value. Imports of keys rely on that, so the mode is stored. But a
// web server then refuses a new page, so the import says how to publish such values.

// newlyPrivate collects the new values that have a private mode from the umask.
type newlyPrivate struct {
	named batch.Named
	paths batch.Repairs // of those that are named
}

// hasModeOfUmask reports whether a value is stored with the mode that the umask gives to a new file or program.
func hasModeOfUmask(v *convert.Value, mode uint32) bool {
	fromFile := !v.Chosen && v.Mode == nil && v.File.Perm() == fs.FileMode(mode)
	return fromFile && (mode == 0o666&^Umask() || mode == 0o777&^Umask())
}

// The usual signs of a private key: in PEM, for age or in WireGuard's configuration, and in the names of formats that have no marker.
var (
	keyMarkers    = []string{"PRIVATE KEY", "AGE-SECRET-KEY-", "PrivateKey =", "PrivateKey="}
	keyExtensions = []string{".key", ".p12", ".pfx", ".jks", ".ppk"}
)

// isPrivateKey reports whether a value looks like a private key, which nobody should be advised to publish.
func isPrivateKey(path string, content []byte) bool {
	isMarked := func(marker string) bool { return bytes.Contains(content, []byte(marker)) }
	return slices.Contains(keyExtensions, strings.ToLower(filepath.Ext(path))) || slices.ContainsFunc(keyMarkers, isMarked)
}

// add notes a new value with a private mode. Content is nil if it is large.
func (n *newlyPrivate) add(path string, v *convert.Value, mode uint32, content []byte) {
	if !hasModeOfUmask(v, mode) || isPrivateKey(path, content) {
		return
	}
	n.named.Add(fmt.Sprintf("%s (%04o)", path, mode))
	if n.named.Count > batch.MaxNamed {
		return
	}
	r := batch.Repair{Empty: content != nil && len(content) == 0}
	if mode&0o100 != 0 {
		r.Mode = 0o755
	}
	n.paths.Add(r, path)
}

// printNewlyPrivate prints the note about these values.
func (i *Importer) printNewlyPrivate() {
	n := &i.newlyPrivate
	defer n.paths.Close()
	if n.named.Count == 0 || i.User.Quiet() {
		return
	}
	subject := fmt.Sprintf("%d new values are", n.named.Count)
	if n.named.Count == 1 {
		subject = "1 new value is"
	}
	i.User.Note("%s private because of the umask %04o: %s", subject, Umask(), n.named)
	if n.named.Count > batch.MaxNamed {
		i.User.Hint("to let other users read their files, import them again with --mode default (programs with 0755), and --exclude those that must stay private")
		return
	}
	i.User.Hint("to let other users read their files, run this once they are stored:")
	n.paths.Print(i.User, i.repairs)
}

// Umask returns the file mode creation mask of this process. The only way to read it is to set it, so it is read once.
var Umask = sync.OnceValue(func() uint32 {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return uint32(mask)
})
