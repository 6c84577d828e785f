//go:build !linux || client

package services

// WrittenPrefix returns the prefix as it is: this build runs no services of a services file.
func WrittenPrefix(_, prefix string) string { return prefix }
