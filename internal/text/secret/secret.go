// Package secret recognises a key that was given in place of the name of its file. CI systems hold secrets as variables, so this
// mistake is common, and an error that repeats the name would put the key into the job's log. It also says how to repair the
// permissions of a key file. Nothing here blocks for longer than a call of stat.
package secret

import (
	"errors"
	"os"

	"syncagent/internal/text/lazyregexp"
)

// ErrNotAName is the error of CheckFileName. It does not contain the name.
var ErrNotAName = errors.New("this is a key or certificate itself, not the name of its file")

// forms matches keys as people store them in variables. The text may follow a directory or an @, and may have lost its line breaks.
var forms = lazyregexp.New(
	`-----BEGIN[ A-Z0-9]+-----|` + // PEM
		`LS0tLS1CRUdJTi|` + // PEM in base64, as in a Secret of Kubernetes
		`(MC4CAQAw|MHcCAQEE|MI[GI][A-Za-z0-9+/]{1,3}(AgEA|IBA))[A-Za-z0-9+/]{40}|` + // the body of PEM alone: a DER sequence and its version
		`(?i:AGE-SECRET-KEY-)\w{20}|` + // an age identity
		`sat1[\w\s-]{60,}\+[\w\s-]{20}`, // an invitation
)

// invitation matches all of an invitation that has no white space.
var invitation = lazyregexp.New(`sat1[\w-]{60,}\+[\w-]+`)

// HideInvitations returns a message without the invitations that it quotes.
func HideInvitations(message string) string {
	return invitation().ReplaceAllString(message, "(secret)")
}

// CheckFileName returns ErrNotAName if name looks like a key, and no file has that name.
func CheckFileName(name string) error {
	if !forms().MatchString(name) {
		return nil
	}
	if _, err := os.Lstat(name); err == nil {
		return nil
	}
	return ErrNotAName
}
