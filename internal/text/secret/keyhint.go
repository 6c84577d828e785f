package secret

import (
	"os"
	"path/filepath"

	"syncagent/internal/text/shell"
)

// The hints to repair the permissions of a key file. That is usually chmod, but a Kubernetes volume is read-only and belongs to root,
// so its modes are set in the manifest.

const identityInVolume = "give this Kubernetes volume defaultMode: 0400 if the pod runs as root; a client without root needs defaultMode: 0440, " +
	"an fsGroup, and --cert with a certificate from `syncagent cert client --key`: see docs/containers.md"

// ExposedHint returns the hint for a TLS key or a token, which its group may read, but no other users.
func ExposedHint(file string) string {
	if inVolume(file) {
		return "give this Kubernetes volume defaultMode: 0440, and the pod an fsGroup if it does not run as root"
	}
	return "chmod 600 " + shell.Quote(file)
}

// ExposedIdentityHint returns the hint for an identity key, which only its owner may read.
func ExposedIdentityHint(file string) string {
	if inVolume(file) {
		return identityInVolume
	}
	return "chmod 600 " + shell.Quote(file) + "; if someone may have read it, make a new identity"
}

// UnreadableIdentityHint returns the hint for an identity key that this user may not read.
func UnreadableIdentityHint(file string) string {
	if inVolume(file) {
		return identityInVolume
	}
	return "run this as the owner of the key: root, or the agent's user"
}

// inVolume reports whether a directory above file has the link ..data, which the kubelet puts at the top of a Secret volume.
func inVolume(file string) bool {
	dir := filepath.Dir(file)
	if _, err := os.Readlink(filepath.Join(dir, "..data")); err == nil {
		return true
	}
	return dir != file && inVolume(dir)
}
