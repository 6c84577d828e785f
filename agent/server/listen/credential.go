package listen

import (
	"fmt"
	"io"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/internal/text/lazyregexp"
)

// For LoadCredential=NAME:SOCKET, systemd connects, sends nothing, and takes all bytes up to the end of the connection for the
// credential (systemd.exec(5)). So an early close would start the service with an empty or cut secret. The only way to refuse is to
// send more than systemd accepts. That is why these connections have no deadline, and do not count against the limit of the socket.

const (
	// maxCredential is the size of the largest credential that systemd takes.
	maxCredential = 1 << 20
	// maxCredentialConns bounds the credentials on their way to unprivileged users, who may run a systemd of their own. Only callers
	// that do not read stay long enough to reach it.
	maxCredentialConns = 256
	// credentialGrace is how long an agent that stops waits for credentials on their way.
	credentialGrace = 10 * time.Second
)

// fromSystemd matches the address from which systemd connects.
var fromSystemd = lazyregexp.New(`^@[0-9a-f]+/unit/([^/]+)/([^/]+)$`)

// refusal is too large for a credential, also after any part of one.
var refusal [maxCredential + 1]byte

// serveCredential answers systemd. It reports whether the connection was from there.
func (l *Listeners) serveCredential(c *conn) bool {
	asked := fromSystemd().FindStringSubmatch(c.RemoteAddr().String())
	if asked == nil {
		return false
	}
	if !c.owner.privileged && !l.socket.admit(c, &l.credentials) {
		return true
	}
	l.answering.Go(func() {
		defer c.Close() //nolint:errcheck // systemd closes it as well
		if err := l.copyCredential(c, asked[2]); err != nil {
			l.options.Log.Warn("a service does not start, as it does not get its credential", "unit", asked[1], "credential", asked[2], "error", err)
			_, _ = c.Write(refusal[:])
		}
	})
	return true
}

func (l *Listeners) copyCredential(c *conn, name string) error {
	if c.err != nil {
		return c.err
	}
	value, size, err := l.options.Credential(c.caller, name)
	if err != nil {
		return err
	}
	defer value.Close() //nolint:errcheck // it is only read
	if size == 0 || size > maxCredential {
		return fmt.Errorf("it has %d bytes, and systemd takes 1 to %d", size, maxCredential)
	}
	_, err = io.CopyN(c, value, size)
	return err
}

// finishCredentials waits for the credentials that are on their way: the end of the process would cut them off.
func (l *Listeners) finishCredentials() {
	if !pause.ForGroup(&l.answering, credentialGrace) {
		l.options.Log.Warn("the agent stops while a caller does not read its credential")
	}
}
