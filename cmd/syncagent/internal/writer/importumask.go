package writer

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/cmd/syncagent/internal/convert"
	"syncagent/cmd/syncagent/internal/userfile"
)

// Under a strict umask every new file is private, and so is its value. Imports of keys rely on that, so the mode is stored. But a
// web server then refuses a new page, so the import says how to publish such values.

// newlyPrivate collects the new values that have a private mode from the umask.
type newlyPrivate struct {
	named namedPaths
	paths repairs // of those that are named
}

// hasModeOfUmask reports whether a value is stored with the mode that the umask gives to a new file or program.
func hasModeOfUmask(v *convert.Value, mode uint32) bool {
	fromFile := !v.Chosen && v.Mode == nil && v.File.Perm() == fs.FileMode(mode)
	return fromFile && (mode == 0o666&^userfile.Umask() || mode == 0o777&^userfile.Umask())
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
	n.named.add(fmt.Sprintf("%s (%04o)", path, mode))
	if n.named.count > maxNamedPaths {
		return
	}
	r := repair{empty: content != nil && len(content) == 0}
	if mode&0o100 != 0 {
		r.mode = 0o755
	}
	n.paths.add(r, path)
}

// printNewlyPrivate prints the note about these values.
func (i *Importer) printNewlyPrivate() {
	n := &i.newlyPrivate
	defer n.paths.close()
	if n.named.count == 0 || i.env.Quiet {
		return
	}
	subject := fmt.Sprintf("%d new values are", n.named.count)
	if n.named.count == 1 {
		subject = "1 new value is"
	}
	i.env.Note("%s private because of the umask %04o: %s", subject, userfile.Umask(), n.named)
	if n.named.count > maxNamedPaths {
		i.env.Hint("to let other users read their files, import them again with --mode default (programs with 0755), and --exclude those that must stay private")
		return
	}
	i.env.Hint("to let other users read their files, run this once they are stored:")
	n.paths.print(i.env, i.repairs)
}
