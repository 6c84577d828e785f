//go:build !linux || client

package importer

// renderedByTemplate reports nothing: no template runs where there is only a client.
func renderedByTemplate(string) (rendered, running bool) { return false, false }

// mirroredValue reports nothing: no mirror runs where there is only a client.
func mirroredValue(string) (path string, running bool) { return "", false }
