package acl

import (
	"time"

	"syncagent/internal/text/lazyregexp"
)

// The first policy of a fleet says when it was made, because only then may its hosts found the network without the admin key. The line
// is a comment, so that earlier releases accept the text.

var createdLine = lazyregexp.New(`(?m)^# network created (\S+)$\n?`)

// SetCreated returns an unsigned text with the time at which its network was made.
func SetCreated(text []byte, at time.Time) []byte {
	return []byte("# network created " + at.UTC().Format(time.RFC3339) + "\n" + createdLine().ReplaceAllString(string(text), ""))
}

// Created returns the time of SetCreated, or the zero time if the text has none.
func Created(text []byte) time.Time {
	line := createdLine().FindStringSubmatch(string(text))
	if line == nil {
		return time.Time{}
	}
	at, _ := time.Parse(time.RFC3339, line[1]) // zero after an error
	return at
}
