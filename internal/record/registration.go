package record

import (
	"bytes"
	"crypto/sha256"

	"syncagent/internal/record/wire"
)

// A registration is a value that a host keeps about itself. It must go when its author loses its place in the policy, while other values
// are protected then. The host may be off by that time, so the entry itself has to say what it is. It does so by its salt, whose last
// bytes are a hash of the others. To every release the entry is an ordinary one, and only those who may read it can see the mark.

func (e *Entry) registrationMark() [sha256.Size]byte {
	return sha256.Sum256(append([]byte("syncagent registration\n"), e.Salt[:wire.RandomSalt]...))
}

// MarkRegistration changes the random salt of an entry so that IsRegistration holds.
func (e *Entry) MarkRegistration() {
	mark := e.registrationMark()
	copy(e.Salt[wire.RandomSalt:], mark[:])
}

// IsRegistration reports whether the entry is the value or the delete of a registration.
func (e *Entry) IsRegistration() bool {
	mark := e.registrationMark()
	return bytes.HasPrefix(mark[:], e.Salt[wire.RandomSalt:])
}
