package listen

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"syscall"
	"time"

	"golang.org/x/time/rate"
)

// refusedError is the error of a handshake whose certificate tlsAuth has refused, and logged.
type refusedError struct{ error }

// LogHandshakes returns the ConnState of an http.Server that logs why TLS handshakes have failed. It leaves out clients that only hang up,
// as the health checks of proxies do.
func LogHandshakes(log *slog.Logger) func(net.Conn, http.ConnState) {
	sometimes := rate.Sometimes{First: 10, Interval: time.Minute} // strangers must not fill the log
	return func(c net.Conn, state http.ConnState) {
		secured, ok := c.(*tls.Conn)
		if !ok || state != http.StateClosed {
			return
		}
		err := secured.Handshake() // it has ended, and repeats its result
		_, logged := errors.AsType[refusedError](err)
		hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, net.ErrClosed)
		if err == nil || logged || hungUp {
			return
		}
		sometimes.Do(func() {
			reason := fmt.Sprintf("%.200v", err) // it may quote the client
			log.Info("api handshake failed", "from", c.RemoteAddr().String(), "error", reason, "hint", "clients need TLS 1.3 and a certificate")
		})
	}
}
