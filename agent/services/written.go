//go:build linux && !client

package services

import "slices"

// WrittenPrefix returns the prefix of the service with this state directory as the services file has it. Its unit has the name of the
// host in place of {self}. Any other prefix is returned as it is.
func WrittenPrefix(stateDir, prefix string) string {
	m, _ := readState[memory](memoryFile)                  // empty after an error
	for _, signed := range [][]byte{m.Newest, m.InForce} { // the newest may be on trial
		file, _ := remembered(signed).File() // after an error it has no services
		for _, written := range file.definitions {
			own, err := written.On(m.Name)
			if err == nil && slices.Contains(m.Groups, written.group) && own.Prefix() == prefix && string(stateOf(own.To)) == stateDir {
				return written.Prefix()
			}
		}
	}
	return prefix
}
