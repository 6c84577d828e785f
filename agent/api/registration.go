package api

import (
	"crypto/sha256"
	"encoding/binary"

	"syncagent/internal/text/shell"
)

// RegistrationError refuses to restore a path that belongs to a registration. The value would be an ordinary one, which the removal of
// its host does not end.
func RegistrationError(path string) error {
	return Errorf(CodePrecondition, "%s belongs to a registration, which only its host writes", path).
		WithHint("to store an ordinary value there, which outlasts the host: syncagent put %s VALUE", shell.Quote(path))
}

// RegistrationID stands for the name of a registration in HostReport.EverRegistered. The name may be a path that the receiver must not learn.
func RegistrationID(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:])
}
