package listen

import (
	"crypto/x509"
	"sync"
	"time"

	"syncagent/agent/api"
	"syncagent/internal/alarmcode"
)

const (
	// maxEndingClients leaves room for other alarms when the certificates of a whole fleet end together.
	maxEndingClients = 100
	// rotatedWithin is the longest life of a certificate that is taken to be replaced by a program. A connection then outlives the file
	// that it began with, and its certificate says nothing about the next one.
	rotatedWithin = 3 * 24 * time.Hour
)

// endingClients remembers the clients whose certificates end soon. The agent has no list of those that were issued, so it knows only the
// ones that were used since its start. The zero value is ready, and safe for concurrent use.
type endingClients struct {
	mu     sync.Mutex
	byName map[string]*endingClient
}

type endingClient struct {
	cert     *x509.Certificate
	used     time.Time // last
	replaced bool      // the name has come with a later certificate since then
}

// noticeOf returns how long before its end a certificate is announced. Two weeks would be all of a short life.
func noticeOf(cert *x509.Certificate) time.Duration {
	return min(expirySoon, cert.NotAfter.Sub(cert.NotBefore)/4)
}

// note takes a certificate that is in use on a connection.
func (e *endingClients) note(name string, cert *x509.Certificate, connected, now time.Time) {
	judged := now
	if cert.NotAfter.Sub(cert.NotBefore) <= rotatedWithin {
		judged = connected
	}
	endsSoon := cert.NotAfter.Sub(judged) < noticeOf(cert)
	e.mu.Lock()
	defer e.mu.Unlock()
	known := e.byName[name]
	switch {
	case known != nil && cert.NotAfter.After(known.cert.NotAfter):
		known.replaced = true
	case endsSoon && (known != nil || len(e.byName) < maxEndingClients):
		if e.byName == nil {
			e.byName = map[string]*endingClient{}
		}
		e.byName[name] = &endingClient{cert: cert, used: now}
	}
}

// report raises and clears the alarms. Several clients may share a name, so a later certificate counts only when the earlier one is out
// of use. A client that never returns is reported for as long after the end as before it.
func (e *endingClients) report(now time.Time, alarm func(code, subject, message string)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, c := range e.byName {
		end, message := c.cert.NotAfter, ""
		switch {
		case c.replaced && now.Sub(c.used) > 2*refreshEvery, now.Sub(end) > noticeOf(c.cert):
			delete(e.byName, name)
		case end.After(now):
			message = "its certificate expires on " + api.UTC(end)
		default:
			message = "its certificate expired on " + api.UTC(end) + ": it is refused"
		}
		alarm(alarmcode.TLSEnds, "client "+name, message)
	}
}
