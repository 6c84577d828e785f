// Package listen opens the listeners of an agent's API, and knows who is on each of their connections.
//
// Open opens the unix socket and, if configured, a TLS port. What else the settings name (a group, a certificate, an
// address) may be missing: that listener opens as soon as it is there. While Run runs, files that change are taken
// over, and connections whose callers have lost or changed their rights are closed.
//
// No user of the host can lock others out by opening connections, and root always gets in: see pool.
package listen

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"golang.org/x/time/rate"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/keys"
	"syncagent/agent/server/access"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/usertext"
)

// Config says where the API listens and who may call it. All but Socket and TLS.Listen can change while it does.
type Config struct {
	Socket     Socket
	TLS        TLS
	LocalRules []access.LocalRule
	TokenFile  string // see Listeners.Token
}

// Options are what listeners need besides their configuration.
type Options struct {
	Log    *slog.Logger
	Policy func() *acl.Policy // in force, nil if there is none
	// Alarm raises an alarm about a setting, or clears it when message is empty.
	Alarm func(code, setting, message string)
	// Closed gets the reason why what a setting names cannot be used yet, and nil once it can.
	Closed func(setting string, err error)
	// Credential returns what services get by LoadCredential=NAME:SOCKET, and its size.
	Credential func(caller *access.Caller, name string) (io.ReadCloser, int64, error)
	Registerer prometheus.Registerer
}

// Listeners are the socket, and TLS if the configuration says so.
type Listeners struct {
	options Options
	metrics *metrics
	socket  *Listener
	tls     *Listener // nil: none
	auth    *tlsAuth
	config  atomic.Pointer[Config] // in force
	rules   atomic.Pointer[access.LocalRules]
	token   atomic.Pointer[string]

	credentials pool           // connections of unprivileged users that get a credential
	answering   sync.WaitGroup // all that get one

	changed      pause.Signal
	overflowed   pause.Signal  // a connection was closed for lack of room
	interval     time.Duration // between two calls of Refresh
	groupMissing bool          // the socket is not open to its group yet; owned by Open, then by Run
}

// refreshEvery is how often the files that settings name are looked at, and what is closed is tried again.
const refreshEvery = 10 * time.Second

// Open takes hold of the socket, and of the port for TLS as soon as that can be served.
func Open(c Config, o Options) (*Listeners, error) {
	l := newListeners(o)
	l.Use(c)
	socket, err := c.Socket.listen()
	if err != nil {
		return nil, err
	}
	l.socket = newListener(socket)
	l.socket.full, l.socket.takes = l.refused("api.socket"), l.serveCredential
	own := uint32(os.Geteuid())
	l.socket.local = func(of access.Credentials) (*access.Caller, error) { return l.rules.Load().Local(own, of) }
	l.openToGroup()
	if address := c.TLS.Listen; address != "" {
		l.tls = newListener(listenLate(address, func() (net.Listener, error) {
			if err := l.auth.refresh(); err != nil {
				return nil, err
			}
			return listenTCP("api.tls.listen", address)
		}, func(err error) { o.Closed("api.tls", err) }))
		l.tls.tls, l.tls.full = l.auth.config(), l.refused("api.tls.listen")
	}
	return l, nil
}

func newListeners(o Options) *Listeners {
	l := &Listeners{options: o, metrics: newMetrics(o.Registerer),
		changed: pause.NewSignal(), overflowed: pause.NewSignal(), interval: refreshEvery, credentials: pool{limit: maxCredentialConns, rotate: true}}
	l.auth = &tlsAuth{options: o, now: time.Now, rules: &l.rules}
	return l
}

// Socket is the listener on the unix socket.
func (l *Listeners) Socket() *Listener { return l.socket }

// TLS is the listener for TLS, nil if there is none.
func (l *Listeners) TLS() *Listener { return l.tls }

// URL is where clients on other hosts reach the API by TLS; empty: it is not served, or its certificate names no host.
func (l *Listeners) URL() string {
	files := l.auth.current()
	if l.tls == nil || files == nil {
		return ""
	}
	return urlOf(l.tls.Addr().String(), files.cert.Leaf)
}

// Token is what shows names of paths on the status page to callers by TCP; empty: nothing does.
func (l *Listeners) Token() string { return *l.token.Load() }

// refused returns a function that reports connections beyond the limit of a listener: all of them in a metric, one a minute
// in the log, and by an alarm for as long as the listener is full.
func (l *Listeners) refused(listener string) func() {
	sometimes := rate.Sometimes{Interval: time.Minute}
	return func() {
		l.metrics.refused.Inc()
		l.overflowed.Notify()
		sometimes.Do(func() {
			l.options.Log.Warn("connection closed, too many are open", "listener", listener, "limit", connLimit(),
				"hint", "find the client that opens them and does not close them")
		})
	}
}

// reportFull raises or clears the alarms about listeners that have no room.
func (l *Listeners) reportFull() {
	l.options.Alarm(alarmcode.APIBusy, "api.socket", l.socket.conns.describeFull(true))
	if l.tls != nil {
		l.options.Alarm(alarmcode.APIBusy, "api.tls.listen", l.tls.conns.describeFull(false))
	}
}

// Close closes all listeners. Those that were served are closed already. It waits for credentials that are on their way.
func (l *Listeners) Close() {
	for _, each := range []*Listener{l.socket, l.tls} {
		if each != nil {
			_ = each.Listener.Close()
		}
	}
	l.finishCredentials()
}

// Check refuses files that c names anew and that are invalid: the operator who reloads is there to fix them.
func (l *Listeners) Check(c Config) error {
	before := l.config.Load()
	if c.TLS != before.TLS && c.TLS.Listen != "" {
		if _, err := CheckTLS(c.TLS); err != nil {
			return err
		}
	}
	if c.TokenFile != before.TokenFile {
		return CheckToken(c.TokenFile)
	}
	return nil
}

// Use puts settings in force for open connections and new ones.
func (l *Listeners) Use(c Config) {
	l.config.Store(&c)
	l.auth.use(c.TLS)
	l.Refresh()
	l.Recheck()
}

// Refresh takes over what this host has by now of the files, users and groups that the settings name.
func (l *Listeners) Refresh() {
	c := l.config.Load()
	rules := access.ParseLocalRules(c.LocalRules)
	l.rules.Store(&rules)
	token, err := readToken(c.TokenFile)
	l.token.Store(&token)
	l.options.Closed("api.token_file", err)
	if c.TLS.Listen != "" {
		l.reportExpiry(time.Now())
	}
	if l.tls != nil && l.auth.refresh() == nil {
		l.tls.Listener.(*lateListener).try() //nolint:forcetypeassert // Open made it
	}
}

// openToGroup opens the socket to its group, which may not exist yet.
func (l *Listeners) openToGroup() {
	err := l.config.Load().Socket.share()
	l.groupMissing = err != nil
	l.options.Closed("api.socket_group", err)
}

// Recheck has Run identify all callers again soon. It does not block.
func (l *Listeners) Recheck() { l.changed.Notify() }

// Run keeps files and callers up to date until ctx ends.
func (l *Listeners) Run(ctx context.Context) error {
	refresh := pause.Beat(l.interval)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-refresh:
			refresh = pause.Beat(l.interval)
			l.Refresh()
			l.reportFull()
			if l.groupMissing {
				l.openToGroup()
			}
		case <-l.overflowed:
			l.reportFull()
			continue
		case <-l.changed:
		}
		l.socket.Recheck()
		if l.tls != nil {
			l.tls.Recheck()
		}
	}
}

type metrics struct {
	refused prometheus.Counter
	expiry  *prometheus.GaugeVec
}

func newMetrics(r prometheus.Registerer) *metrics {
	register := promauto.With(r)
	return &metrics{
		refused: register.NewCounter(prometheus.CounterOpts{
			Name: "syncagent_api_connections_refused_total", Help: "Connections to the API that were closed at once because too many were open.",
		}),
		expiry: register.NewGaugeVec(prometheus.GaugeOpts{
			Name: "syncagent_api_certificate_seconds", Help: "Seconds until a certificate of api.tls expires; negative once it has expired.",
		}, []string{"setting"}),
	}
}

// Bounds of the token in api.token_file.
const (
	minToken = 16
	maxToken = 1024
)

// CheckToken reports what is wrong with the file that Config.TokenFile names.
func CheckToken(file string) error {
	_, err := readToken(file)
	return err
}

// readToken returns the token in a file, and none if file is empty.
func readToken(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	return unlessHung("api.token_file", file, func() (string, error) { return tokenIn(file) })
}

// unlessHung is stall.Read with an error that names the setting. Neither a start, nor a reload, nor the check of callers may wait for a
// mount that hangs.
func unlessHung[T any](setting, name string, read func() (T, error)) (T, error) {
	result, err := stall.Read(name, read)
	if errors.Is(err, stall.ErrHangs) {
		err = &api.Error{Code: api.CodeBadConfig, Message: fmt.Sprintf("%s: %v", setting, err), Hint: "check the mount (findmnt, dmesg)", Err: err}
	}
	return result, err
}

func tokenIn(file string) (string, error) {
	bad := func(err error, hint string) (string, error) {
		return "", &api.Error{Code: api.CodeBadConfig, Message: fmt.Sprintf("api.token_file: %v", err), Hint: hint, Err: err}
	}
	if err := keys.CheckMode(file); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return bad(err, "make the file, or take the key out")
		}
		return bad(err, secret.ExposedHint(file))
	}
	text, err := usertext.ReadFile(file, maxToken)
	if err != nil && !errors.Is(err, usertext.ErrTooLong) {
		return bad(err, "")
	}
	token := strings.TrimSpace(string(text))
	if len(token) < minToken || strings.ContainsAny(token, " \t\r\n") {
		return bad(fmt.Errorf("%s: want one word of %d to %d bytes", file, minToken, maxToken), "head -c 24 /dev/urandom | base64 > "+file)
	}
	return token, nil
}
