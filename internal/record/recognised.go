package record

import "syncagent/internal/record/wire"

// IsRecognised reports whether the value is private only because a private key was recognised in it.
func (e *Entry) IsRecognised() bool {
	ownerOnly := e.Mode != 0 && e.Mode&0o077 == 0 // no other mode is marked, so most entries cost no hash
	return ownerOnly && wire.IsRecognised(&e.Salt)
}

// SetRecognised changes the salt so that IsRecognised has this result. A registration keeps its own mark.
func (e *Entry) SetRecognised(recognised bool) {
	if !e.IsRegistration() {
		wire.SetRecognised(&e.Salt, recognised)
	}
}
