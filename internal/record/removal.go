package record

import "strings"

// removed begins the last segment of the paths that confirm removals.
const removed = ".syncagent-removed-"

// Confirmation returns the path whose delete confirms, for all hosts, that the given version removed a path on purpose. No value is
// ever put there. So a confirmation has an author, takes the right to write the path, reaches all who may read it, is
// forgotten with other deletes, and says nothing about a later removal.
func Confirmation(path string, by Version) string { return Confirmations(path) + by.String() }

// Confirms reports whether path is one that Confirmation returns.
func Confirms(path string) bool {
	return strings.HasPrefix(path[strings.LastIndexByte(path, '/')+1:], removed)
}

// Acceptance returns a second such path for a delete that waves or commands have stopped. It says that mirrors are to remove the file
// whatever their commands say. For a put, the confirmation alone says that.
func Acceptance(path string, by Version) string { return Confirmation(path, by) + "-accepted" }

// Confirmations returns the text with which all confirmations of a path begin.
func Confirmations(path string) string { return path + "/" + removed }

// CutConfirmation undoes Confirmation. It returns false for any other path, also for an Acceptance.
func CutConfirmation(marker string) (path string, by Version, ok bool) {
	path, text, found := strings.Cut(marker, "/"+removed)
	if !found {
		return "", by, false
	}
	by, _, err := ParseVersion(text)
	return path, by, err == nil
}
