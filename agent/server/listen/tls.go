package listen

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/agent/server/access"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/secret"
)

// TLS says where and with which files the API is served by TLS. Without Listen it is not.
type TLS struct {
	Listen   string // ADDRESS:PORT
	Cert     string
	Key      string
	ClientCA string // authorities that sign for clients; empty: only identity keys are let in
}

// tlsFiles is what was read from the files of a TLS.
type tlsFiles struct {
	config    TLS
	cert      tls.Certificate
	clientCAs *x509.CertPool // nil: identity keys only
	states    [3]fileState   // of cert, key, client_ca
}

// fileState changes when a file is replaced or written.
type fileState struct {
	size int64
	time time.Time
}

func (c TLS) states() (states [3]fileState) {
	for i, file := range []string{c.Cert, c.Key, c.ClientCA} {
		if info, err := os.Stat(file); err == nil {
			states[i] = fileState{info.Size(), info.ModTime()}
		}
	}
	return states
}

// CheckTLS returns until when the certificate that the API is served with is valid, or why it cannot be served.
func CheckTLS(c TLS) (validUntil time.Time, err error) {
	f, err := c.load(nil)
	if err != nil {
		return time.Time{}, err
	}
	return f.cert.Leaf.NotAfter, nil
}

// names lists the files.
func (c TLS) names() string { return strings.TrimSuffix(c.Cert+", "+c.Key+", "+c.ClientCA, ", ") }

// load reads the files, unless they are those in old, which may be nil. Its errors are an *api.Error that names the setting.
func (c TLS) load(old *tlsFiles) (*tlsFiles, error) {
	return unlessHung("api.tls", c.names(), func() (*tlsFiles, error) {
		if old != nil && old.config == c && old.states == c.states() {
			return old, nil
		}
		return readTLS(c)
	})
}

func readTLS(c TLS) (*tlsFiles, error) {
	bad := func(key, hint string, err error) error {
		return &api.Error{Code: api.CodeBadConfig, Message: fmt.Sprintf("api.tls.%s: %v", key, err), Hint: hint, Err: err}
	}
	f := &tlsFiles{config: c, states: c.states()} // first: a change while we read is seen later
	const makePair = "`syncagent cert server` creates a certificate and its key"
	if err := keys.CheckMode(c.Key); errors.Is(err, fs.ErrNotExist) {
		return nil, bad("key", makePair, err)
	} else if err != nil {
		return nil, bad("key", secret.ExposedHint(c.Key), err)
	}
	var err error
	f.cert, err = keys.Pair(c.Cert, c.Key)
	if err != nil {
		return nil, bad("cert and key", makePair, err)
	}
	if now := time.Now(); now.After(f.cert.Leaf.NotAfter) || now.Before(f.cert.Leaf.NotBefore) {
		return nil, bad("cert", "make a new one and reload", fmt.Errorf("%s is valid from %s to %s", c.Cert,
			api.UTC(f.cert.Leaf.NotBefore), api.UTC(f.cert.Leaf.NotAfter)))
	}
	if c.ClientCA == "" {
		return f, nil
	}
	authorities, err := keys.Certificates(c.ClientCA)
	if err != nil {
		return nil, bad("client_ca", "", err)
	}
	f.clientCAs = x509.NewCertPool()
	for _, a := range authorities {
		f.clientCAs.AddCert(a)
	}
	return f, nil
}

// tlsAuth serves TLS with the files in use, and authenticates clients by their certificates.
type tlsAuth struct {
	options Options
	now     func() time.Time
	ending  endingClients
	rules   *atomic.Pointer[access.LocalRules] // in force

	mu     sync.Mutex // held while files are read, for which handshakes do not wait
	wanted TLS
	files  atomic.Pointer[tlsFiles] // in use; nil: none were valid yet
}

func (a *tlsAuth) current() *tlsFiles { return a.files.Load() }

// use names the files to use from now on.
func (a *tlsAuth) use(c TLS) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wanted = c
}

// refresh reads the files if they are others than those in use. Invalid ones raise an alarm, and the old ones stay in use;
// if there are none yet, it returns what is wrong.
func (a *tlsAuth) refresh() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.current()
	f, err := a.wanted.load(old)
	switch {
	case err == nil:
		a.files.Store(f)
		a.options.Alarm(alarmcode.TLSFiles, "", "")
		if f != old {
			a.options.Log.Info("tls files read")
		}
	case old == nil:
		return err
	case errors.Is(err, stall.ErrHangs):
		a.options.Alarm(alarmcode.TLSFiles, "", "the TLS files that were read last stay in use: "+err.Error())
	default:
		a.options.Alarm(alarmcode.TLSFiles, "", "the new TLS files are invalid; the old ones stay in use: "+err.Error())
	}
	return nil
}

// config is what a Listener serves TLS with. Every connection has its own, as its handshake identifies the caller.
func (a *tlsAuth) config() *tls.Config {
	sometimes := rate.Sometimes{First: 10, Interval: time.Minute} // strangers must not fill the log
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c := hello.Conn.(*conn) //nolint:forcetypeassert // our listener accepted it
			return &tls.Config{
				MinVersion:             tls.VersionTLS13,
				Certificates:           []tls.Certificate{a.current().cert},
				ClientAuth:             tls.RequireAnyClientCert, // and verified below: an identity needs no authority
				NextProtos:             []string{"h2", "http/1.1"},
				SessionTicketsDisabled: true, // every connection shows its certificate
				VerifyConnection: func(s tls.ConnectionState) error {
					chain := &access.Chain{Certs: s.PeerCertificates}
					connected := a.now()
					c.onUse = func(who *access.Caller) { a.ending.note(who.Name, chain.Certs[0], connected, a.now()) }
					err := c.setIdentity(func() (*access.Caller, error) { return a.identify(chain) })
					if err != nil {
						sometimes.Do(func() {
							a.options.Log.Info("api client refused", "from", c.RemoteAddr().String(), "error", err.Error())
						})
						return refusedError{err}
					}
					return nil
				},
			}, nil
		},
	}
}

// urlOf returns the URL of a listener: its address if the certificate holds for that, else the first name or address in the
// certificate that other hosts can use.
func urlOf(address string, cert *x509.Certificate) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	names := slices.DeleteFunc(slices.Clone(cert.DNSNames), func(name string) bool { return name == "localhost" || strings.Contains(name, "*") })
	for _, ip := range cert.IPAddresses {
		if ip.String() == host {
			names = []string{host}
			break
		}
		if !ip.IsLoopback() {
			names = append(names, ip.String())
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "https://" + net.JoinHostPort(names[0], port)
}

func (a *tlsAuth) identify(chain *access.Chain) (*access.Caller, error) {
	c, err := chain.Caller(a.options.Policy(), a.current().clientCAs, a.now())
	if err != nil {
		return nil, err
	}
	return a.rules.Load().Extend(c), nil
}

// expirySoon is how long before the end of a certificate it is time to make the next.
const expirySoon = 14 * 24 * time.Hour

// Expiry is the end of a certificate in the files of a TLS.
type Expiry struct {
	Setting string // that names the file
	At      time.Time
	Hint    string // how to make the next one
}

// Soon reports whether it is time to replace the certificate.
func (e Expiry) Soon(now time.Time) bool { return e.At.Sub(now) < expirySoon }

// Expiries says when the certificates of each file have to be replaced: when the first of them ends that is no authority with its
// next one beside it. Files that cannot be read are left out.
func (c TLS) Expiries() []Expiry {
	list, _ := stall.Read(c.names(), func() ([]Expiry, error) { return c.expiries(), nil }) // load reports a hang
	return list
}

func (c TLS) expiries() (list []Expiry) {
	for _, file := range []struct{ setting, name, hint string }{
		{"api.tls.cert", c.Cert, "make the next one (syncagent cert server --renew --dir DIR); the agent takes it without a restart"},
		{"api.tls.client_ca", c.ClientCA, "make the next authority (syncagent cert ca), and put both into the file until all clients have certificates of it"},
	} {
		all := certsIn(file.name)
		last := slices.DeleteFunc(slices.Clone(all), func(cert *x509.Certificate) bool {
			return slices.ContainsFunc(all, func(next *x509.Certificate) bool {
				return bytes.Equal(next.RawSubject, cert.RawSubject) && next.NotAfter.After(cert.NotAfter)
			})
		})
		if len(last) > 0 {
			first := slices.MinFunc(last, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
			list = append(list, Expiry{file.setting, first.NotAfter, file.hint})
		}
	}
	return list
}

// reportExpiry measures how long the certificates are still valid, and raises an alarm about each file two weeks before the
// first of them ends.
func (l *Listeners) reportExpiry(now time.Time) {
	l.metrics.expiry.Reset()
	messages := map[string]string{"api.tls.cert": "", "api.tls.client_ca": ""}
	for _, e := range l.config.Load().TLS.Expiries() {
		l.metrics.expiry.WithLabelValues(e.Setting).Set(e.At.Sub(now).Seconds())
		switch {
		case !e.Soon(now):
		case e.At.After(now):
			messages[e.Setting] = "it expires on " + api.UTC(e.At)
		case l.auth.current() == nil: // then nothing is served, and another alarm says so
		default:
			messages[e.Setting] = "it expired on " + api.UTC(e.At) + ": connections that need it are refused"
		}
	}
	for setting, message := range messages {
		l.options.Alarm(alarmcode.TLSEnds, setting, message)
	}
	l.auth.ending.report(now, l.options.Alarm)
}

// certsIn returns the certificates in a PEM file, none if it cannot be read.
func certsIn(file string) (certs []*x509.Certificate) {
	if file != "" {
		certs, _ = keys.Certificates(file)
	}
	return certs
}
